"""The oracles of `cluster lost` over many cut-offs. LOST_SEEDS=FIRST-LAST chooses others."""
import os

import lost_oracle
import lost_script_oracle
from conftest import needs_product
from lab import loss, versions

SEEDS = "1-50" if os.environ.get("REPLD_TEST_ALL", "ON") == "ON" else "1-10"


def build(new_lab):
    needs_product()
    lab = new_lab()
    # Compressed page images have longer headers, whose flags changed in 15.
    server = {"max_prepared_transactions": 10, "wal_compression": "on", "fsync": "off", "min_wal_size": "32MB"}
    lab.build(data=2, settings_=loss.SETTINGS, options={"postgres": server})
    first, last = map(int, os.environ.get("LOST_SEEDS", SEEDS).split("-"))
    return lab, [1000 * versions.under_test() + seed for seed in range(first, last + 1)]


def test_the_script_beside_an_application(new_lab):
    lab, seeds = build(new_lab)
    groups, restored = map(sum, zip(*(lost_script_oracle.cut_off(lab, seed) for seed in seeds), strict=True))
    print(f"{len(seeds)} cut-offs, {restored} of {groups} groups restored")
    assert 0 < restored < groups


def test_the_report_is_the_net_effect(new_lab):
    lab, seeds = build(new_lab)
    lost_oracle.create(lab)
    rows = [lost_oracle.cut_off(lab, seed) for seed in seeds]
    print(f"{len(rows)} cut-offs, {sum(rows)} rows")
