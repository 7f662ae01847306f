package strictyaml

import (
	"os"
	"testing"
)

func TestStamp_IsZeroOnUnsupportedFileSystem(t *testing.T) {
	t.Parallel()
	file, err := os.Open("/proc/self/stat") // its content changes, but its timestamps do not
	if err != nil {
		t.Skip(err)
	}
	defer file.Close()
	if got := stampOf(int(file.Fd())); got != (stamp{}) {
		t.Errorf("got %+v, want the zero stamp", got)
	}
}
