"""The node's connected peers: links, scores, penalties, rate limits and gossip."""
