// Package policy_test tests the gate through each entry point, and evaluations of recorded Runs.
package policy_test
