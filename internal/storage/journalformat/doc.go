// Package journalformat lets processes of different versions share a SQL journal.
//
// A record is stored under a type that is tagged with a format, such as "run_started@18".
// If the previous release would misread the record, the tag has this release's format. The
// previous release cannot read past such a record, so it cannot learn the Run's state or
// append to it. A Run's row also has the format of the process that last scheduled it, and
// Orphans omits Runs of a newer format.
//
// docs/internals/storage.md states the rule and how to add a format.
package journalformat
