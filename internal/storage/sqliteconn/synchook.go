package sqliteconn

// SyncPragma determines when SQLite calls fsync. In WAL mode, only FULL makes a commit survive a power loss.
// A test binary may replace it before its first test starts, to avoid the cost of fsync.
var SyncPragma = "synchronous(FULL)"
