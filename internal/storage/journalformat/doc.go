// Package journalformat lets processes of different versions share a SQL journal.
//
// A record that an older version would misread is stored under a tagged type, such as
// "run_started@2". The older version cannot read past that record, so it cannot learn the
// Run's state or append to it. A Run's row also has the format of the process that last
// scheduled it, and Orphans omits Runs of a newer format.
//
// docs/internals/storage.md states the rule and how to add a format.
package journalformat
