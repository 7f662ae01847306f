// Package preflight implements "runtime check". It validates Specs and configurations, alone
// and against each other, without using the network.
package preflight
