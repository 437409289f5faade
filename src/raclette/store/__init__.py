"""Key-value storage with named tables and atomic batches, in memory or in RocksDB, and file helpers."""
