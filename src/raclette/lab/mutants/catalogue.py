"""The ids of the published bugs, and those among them that do not apply to Raclette.

Known bugs are *planted* (patched into the running code) to test whether randomised fault testing finds them.
"""

from collections.abc import Mapping

ID_LETTERS = """\
The letter of an id names its origin: P PBFT and related protocols, I IBFT, Z Zyzzyva and FaB, T Tendermint, H HotStuff,
X Simplex, G DAG protocols, A asynchronous agreement, S randomly drawn committees, N longest-chain protocols and their
ledgers, C the UTXO ledger, E elections, F finality gadgets, R Raclette, V validator changes.
Q marks bugs under load and in permissions. A suffix (P1b) marks a variant of a bug."""
# Every id of the catalogue, planted or not.
CATALOGUE: tuple[str, ...] = (
    *(f"P{number}" for number in range(1, 17)),
    *("I1", "I2", "Z1", "Z2"),
    *(f"T{number}" for number in range(1, 8)),
    *(f"H{number}" for number in range(1, 7)),
    *("A1", "A2"),
    *(f"S{number}" for number in range(1, 6)),
    *(f"N{number}" for number in range(1, 11)),
    *(f"F{number}" for number in range(1, 7)),
)


# The bugs of the catalogue that are not planted: by ids, the feature that they need and that Raclette lacks.
NOT_COVERED: Mapping[tuple[str, ...], str] = {
    ("P11",): "PBFT's read-only optimisation (Berger et al., SRDS 2021)",
    ("Z1", "Z2"): "speculative or two-step agreement: Zyzzyva, FaB (Abraham et al., arXiv:1712.01367)",
    ("T1", "T2", "T3"): "Tendermint's locks (Buchman et al. 2018); I2 is the counterpart of T2",
    ("T5",): "blocks sent in parts with Merkle proofs (ASA-2025-002); N6 covers forged lists",
    ("A1", "A2"): "asynchronous agreement with a common coin (amiller/HoneyBadgerBFT #59)",
    ("S5",): "light clients with a trusting period (CometBFT light client specification)",
    ("N4",): "several proof-of-work functions (Verge 2018)",
    ("F1", "F5", "F6"): "a finality gadget with slashing (Buterin & Griffith, arXiv:1710.09437)",
    ("F2", "F3", "F4"): "LMD GHOST (Neu, Tas & Tse, S&P 2021; Schwarz-Schilling et al., FC 2022)",
}
