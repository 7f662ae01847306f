// Package inputs tests "runtime init", "runtime check", ordinary input files and the prompts on a terminal,
// end to end.
package inputs
