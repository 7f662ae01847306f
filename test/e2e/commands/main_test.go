// Package commands_test tests "runtime init", "runtime check", ordinary input files, the prompts on a terminal and the Helm chart.
package commands_test
