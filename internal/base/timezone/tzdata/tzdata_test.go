package tzdata

import (
	"testing"
	"time"
)

// British Columbia has stayed on summer time since 2026. The data of Go 1.26 does not have that change.
func TestLoad_HasCurrentRules(t *testing.T) {
	winter := time.Date(2027, time.January, 15, 12, 0, 0, 0, time.UTC)
	for name, want := range map[string]string{"America/Vancouver": "05:00", "Europe/Berlin": "13:00", "Asia/Calcutta": "17:30"} {
		data, err := load(name)
		if err != nil {
			t.Fatal(name, err)
		}
		zone, err := time.LoadLocationFromTZData(name, []byte(data))
		if err != nil {
			t.Fatal(name, err)
		}
		if got := winter.In(zone).Format("15:04"); got != want {
			t.Errorf("noon in UTC is %s in %s, want %s", got, name, want)
		}
	}
	if _, err := load("Europe"); err == nil {
		t.Error("a directory was loaded as a zone")
	}
}
