package sqliteconn

// This file lets this module's tests open SQLite databases without the cost of fsync.
// SyncPragma determines when SQLite calls fsync. In WAL mode, only FULL makes a commit survive a power loss.
// A test binary may replace it before its first test starts.
var SyncPragma = "synchronous(FULL)"
