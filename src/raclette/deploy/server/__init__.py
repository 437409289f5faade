"""Operation of a node that serves public web pages: its service, HTTPS through Caddy, and backups through restic.

In the diagram, an arrow means "calls". Names such as `node restore` are commands of `raclette`; the names to their
right are modules of this package. `node backup` appears twice, but there is no endless loop: only with `--repository`
does it run the script `publish`, and the backup service never passes that option.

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
