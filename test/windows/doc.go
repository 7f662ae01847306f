//testenv:gate This package has no quick test.

// Package windows tests the command's Windows binary under Wine. Run it with "make test-windows".
package windows
