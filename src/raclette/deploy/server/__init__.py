"""One server with public pages: its service, Caddy's site, its backups and its replacement.

Commands, scripts and systemd call each other. The circle ends at the backup's service, which names no repository:

    new network --page ------------> public_page: writes scripts, units (backup_service) and a site (caddy_site)

    db sign-again -----------------> histories, giving_up, restic
    node restore ------------------> restore --> histories, giving_up, restic
      |    node backup --repository
      v      v
    script `publish`
      v
    node publish ------------------> public_page: renews scripts and units for the folder's present place
      v
    publishing --> script `start`, Caddy
      v
    NAME-backup.service <-- timer
      v
    node backup -------------------> backup --> script `copy-settings`, histories, retention, restic
      v
    data/copies.json <-------------- the node reads it for `status` and the pages (`live/server_copies.py`)
"""
