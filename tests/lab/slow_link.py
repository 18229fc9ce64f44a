"""Long links between the hosts of a lab."""
from .network import Skipped


def set_distance(lab, round_trip, loss=0):
    """Every two hosts are `round_trip` seconds apart, and lose that share of their packets."""
    if not lab.network.can_cut:
        raise Skipped("packets on loopback addresses cannot be delayed")
    lab.network.repair()
    lab.network.spoil(round_trip / 2, 0, loss)


def restore(lab):
    lab.network.repair()
