package mcpresult

import (
	"slices"
	"strings"
	"testing"
)

// With a cost per block that depends on the structured value, this test would take hours.
func TestContains_HandlesManyBlocksAndOneLargeValue(t *testing.T) {
	content := shown{blocks: [][]byte{[]byte(`{}`)}, texts: slices.Repeat([]string{"1"}, 100_000)}
	for _, value := range []string{`"` + strings.Repeat(" ", 1<<21) + `x"`, "1." + strings.Repeat("0", 1<<21) + "1"} {
		if content.contains([]byte(`{"result":` + value + `}`)) {
			t.Errorf("the content contains %.20s…", value)
		}
	}
}
