"""A sample of a table of cases in which every pair of values still occurs."""
import itertools
import os


def sample(rows, factors=tuple, keep=()):
    """All rows, unless REPLD_TEST_ALL is OFF. `factors(row)` are the values to combine; the rows in `keep` are always chosen."""
    if os.environ.get("REPLD_TEST_ALL", "ON") == "ON":
        return rows
    pairs = [set(itertools.combinations(enumerate(factors(row)), 2)) for row in rows]
    chosen = {rows.index(row) for row in keep}
    missing = set().union(*pairs).difference(*(pairs[index] for index in chosen))
    while missing:
        gains = [len(each & missing) for each in pairs]
        best = gains.index(max(gains))
        chosen.add(best)
        missing -= pairs[best]
    return [rows[index] for index in sorted(chosen)]
