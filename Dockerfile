# The image of a node: see `raclette docs containers`. It holds no key, configuration or data; mount those at /node.
FROM python:3.14-slim-bookworm

COPY requirements/run.txt /opt/requirements.txt
RUN python -m venv /opt/raclette \
 && /opt/raclette/bin/pip install --no-cache-dir --disable-pip-version-check --no-deps --require-hashes -r /opt/requirements.txt

COPY src/raclette /opt/raclette/lib/python3.14/site-packages/raclette
# The root is read-only when the node runs, so the bytecode is written now. A core dump would hold the node's key.
RUN chmod -R a+rX /opt/raclette/lib/python3.14/site-packages/raclette \
 && /opt/raclette/bin/python -m compileall -q /opt/raclette/lib/python3.14/site-packages/raclette \
 && printf '#!/bin/sh\nulimit -c 0\nexec /opt/raclette/bin/python -P -m raclette "$@"\n' > /usr/local/bin/raclette \
 && chmod 755 /usr/local/bin/raclette \
 && useradd --uid 10001 --user-group --home-dir /node/data --no-create-home raclette \
 && install -d -o 10001 -g 10001 -m 700 /node/data

# HOME holds the cache of machine code. The addresses override node.toml: other containers and published ports cannot reach loopback.
ENV HOME=/node/data RACLETTE_RPC__LISTEN=0.0.0.0:8545 RACLETTE_METRICS__LISTEN=0.0.0.0:9100
USER 10001:10001
WORKDIR /node
EXPOSE 7045 8545 9100
HEALTHCHECK --interval=15s --timeout=10s --start-period=5m CMD ["python", "-c", "import http.client as h; c = h.HTTPConnection('127.0.0.1', 9100); c.request('GET', '/ready'); r = c.getresponse(); print(r.read().decode()); raise SystemExit(r.status != 200)"]
ENTRYPOINT ["raclette"]
CMD ["node", "--config", "node.toml"]
