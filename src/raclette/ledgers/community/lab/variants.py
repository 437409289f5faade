"""Further reference models of `community`, each under the genesis parameter that selects its rules."""

from raclette.ledgers.community.lab.treasury_draws import TreasuryModel
from raclette.ledgers.traits import TREASURY

MODELS = {TREASURY: TreasuryModel}
