// Package preflight implements "runtime check". It validates Specs and configurations, alone
// and against each other, and by default uses no network.
package preflight
