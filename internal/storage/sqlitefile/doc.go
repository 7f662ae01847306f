// Package sqlitefile opens SQLite databases that only their owner can read, and whose commits survive a crash or power
// loss.
//
// Several processes on one machine may share a file. Network file systems are not
// supported, because their locks are unreliable.
package sqlitefile
