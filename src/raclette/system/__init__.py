"""What differs between operating systems: locks, durable files, child processes, signals, limits and the event loop.

Only this package imports the modules that some system lacks. It imports nothing of Raclette, and raises OSError.
"""

import sys

# For use in other packages. Code that calls platform-specific APIs tests `sys.platform` directly, because mypy
# recognises only that as a platform check.
IS_WINDOWS = sys.platform == "win32"
