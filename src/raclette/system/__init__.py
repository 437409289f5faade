"""What differs between operating systems: locks, durable files, child processes, signals, limits and the event loop.

Only this package imports the modules that some system lacks. It imports nothing of Raclette, and raises OSError.
"""

import sys

# For other packages, which rarely need it. Within this one, mypy understands only a test of `sys.platform` itself.
IS_WINDOWS = sys.platform == "win32"
