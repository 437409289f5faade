"""Further reference models of `community`, each under the genesis parameter that selects its rules.

Randomised tests compare the ledger with these models too. The *treasury* is a community's own money.
"""

from raclette.ledgers.community.lab.treasury_draws import TreasuryModel
from raclette.ledgers.traits import TREASURY

MODELS = {TREASURY: TreasuryModel}
