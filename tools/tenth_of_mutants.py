"""Print the arguments of `raclette lab mutants` for every tenth planted bug, a line for each protocol.

The minor version chooses the tenth, so ten releases hunt about all bugs. An argument replaces it.
"""

import sys
from collections import defaultdict

from raclette import __version__
from raclette.lab.mutants.registry import built_in_mutants

first = int(sys.argv[1] if sys.argv[1:] else __version__.split(".")[1]) % 10
options: dict[str, list[str]] = defaultdict(list)
for mutant in list(built_in_mutants())[first::10]:
    options[mutant.protocol].append(f"--only={mutant.id}")
for protocol, own in options.items():
    print(protocol, *own)
