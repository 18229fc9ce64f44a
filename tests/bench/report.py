"""Tables of distributions."""
import statistics


def percentile(values, share):
    """Nearest rank: an actual value, also of few."""
    ordered = sorted(values)
    return ordered[max(0, min(len(ordered) - 1, -(-len(ordered) * share // 100) - 1))]


class Report:
    def __init__(self):
        self.values = {}

    def title(self, text):
        print(f"\n{text}", flush=True)

    def distribution(self, name, label, values, unit="ms"):
        """One line: median, 95th percentile, longest, and the values when they are few."""
        self.values[name] = {"unit": unit, "values": values}
        if not values:
            print(f"   {label:<44} no values", flush=True)
            return
        few = "  (" + " ".join(f"{value:.0f}" for value in values) + ")" if len(values) <= 10 else ""
        print(f"   {label:<44} median {statistics.median(values):8.1f}  p95 {percentile(values, 95):8.1f}  "
              f"max {max(values):8.1f} {unit}  n={len(values)}{few}", flush=True)

    def taken(self, name):
        """The values of a distribution that was measured before in this run; none if it was not."""
        return self.values.get(name, {}).get("values", [])

    def heads(self):
        print(f"   {'phase, ms':<26}{'median':>9}{'p95':>9}{'floor':>9}{'median/floor':>14}{'p95/floor':>11}", flush=True)

    def beside(self, name, label, values, floor=()):
        """One line of a table: the floor is the median of `floor`, and the ratios are multiples of it."""
        median, late = statistics.median(values), percentile(values, 95)
        self.values[name] = {"unit": "ms", "values": values}
        line = f"   {label:<26}{median:>9.1f}{late:>9.1f}"
        if floor:
            best = statistics.median(floor)
            self.values[name] |= {"floor": best, "ratio": median / best, "ratio_p95": late / best}
            line += f"{best:>9.1f}{median / best:>14.2f}{late / best:>11.2f}"
        print(line, flush=True)

    def columns(self, heads):
        print(f"   {'':<14}" + "".join(f"{head:>15}" for head in heads), flush=True)

    def row(self, name, label, cells, digits=1, remark=""):
        """One line below columns(): (key, value, unit) of each cell; None is a value that could not be had."""
        line = f"   {label:<14}"
        for key, value, unit in cells:
            self.values[f"{name}_{key}"] = {"unit": unit, "value": value}
            line += f"{'-':>15}" if value is None else f"{value:>15.{digits}f}"
        print(f"{line}   {remark}".rstrip(), flush=True)

    def value(self, name, label, value, unit):
        self.values[name] = {"unit": unit, "value": value}
        print(f"   {label:<44} {value:15.2f} {unit}", flush=True)

    def skipped(self, name, reason):
        self.values[name] = {"skipped": reason}
        print(f"   {name}: skipped: {reason}", flush=True)
