package journal_test

import (
	"bytes"
	"encoding/json"
	"reflect"
	"testing"

	"github.com/psych-systems/psych-go/journal"
)

// A record that decodes must encode to the same bytes after a round trip.
func FuzzRecord(f *testing.F) {
	for _, record := range sampleRun() {
		encoded, err := json.Marshal(record)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(encoded)
	}
	f.Add([]byte(`{"run_id":"r","seq":1,"at":"2026-01-02T03:04:05Z","type":"surprise"}`))
	f.Add([]byte(`{"type":"tool_call_started","arguments":{"a": "<\u2028>"},"seq":1e3}`))
	f.Add([]byte(`{"type":"model_call_finished","tool_calls":[{"arguments":"{\"a\":1}"},null,{"arguments":null}],"seq":1,"at":"2026-01-02T03:04:05Z"}`))
	for _, entry := range []string{
		`"suspended","call_id":"c","reason":"approval","arguments":{"a":"\ud83d\n"},"expires_at":"2026-01-02T03:04:05.5+01:00","input":{"a":[]}`,
		`"resumed","call_id":"c","by":"é","approved":true,"arguments":null,"answer":{}`,
		`"retry_scheduled","dependency":"model","attempt":2,"retry_at":"2026-01-02T03:04:05.000000001Z"`,
		`"child_finished","writes":["a"],"labels":[{"name":"x"}],"usage":{"input":0},"cost":1e-7`,
		`"run_finished","state":"failed","output":{"a":null},"error":{"kind":"Internal","message":"\u0000"}`,
		`"model_call_finished","tool_calls":[],"parts":[{"type":"state","state":[1]}],"warnings":[""]`,
	} {
		f.Add([]byte(`{"run_id":"r","seq":1,"at":"2026-01-02T03:04:05Z","type":` + entry + `}`))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var record journal.Record
		if json.Unmarshal(data, &record) != nil {
			return
		}
		written, err := json.Marshal(record)
		if err != nil {
			t.Fatalf("%+v cannot be written: %v", record, err)
		}
		var back journal.Record
		if err := json.Unmarshal(written, &back); err != nil {
			t.Fatalf("%s cannot be read back: %v", written, err)
		}
		again, err := json.Marshal(back)
		if err != nil || !bytes.Equal(again, written) {
			t.Fatalf("%s is written back as %s (%v)", written, again, err)
		}
		checkOutline(t, record)
	})
}

// checkOutline compares the outline of a record with its abridged form, if an outline does not shorten that type.
func checkOutline(t *testing.T, record journal.Record) {
	switch record.Entry.(type) {
	case journal.RunStarted, journal.HistoryJoined, journal.TurnStarted, journal.ToolCallFinished:
		return
	}
	stored, err := new(journal.Encoder).Encode(record)
	if err != nil || len(stored.Documents) > 0 {
		return
	}
	var decoded [2]journal.Record
	for i, detail := range []journal.Detail{journal.DetailOutline, journal.DetailAbridged} {
		if decoded[i], err = (&journal.Decoder{Detail: detail}).Decode("r", 1, stored); err != nil {
			t.Fatal(err)
		}
	}
	if !reflect.DeepEqual(decoded[0], decoded[1]) {
		t.Fatalf("the outline of %s is %+v, want %+v", stored.Body, decoded[0], decoded[1])
	}
}

// Any arguments survive a round trip, except for white space within an object.
func FuzzArguments(f *testing.F) {
	for _, seed := range []string{``, `{}`, `{"a":1}`, `{"a":`, `null`, `"x"`, ` {"a":"<&>"}`, "{\"a\":\"\u2028\"}", `{"a":1}{"a":2}`, `"\ud800"`, "\t"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, arguments string) {
		written, err := json.Marshal(journal.RequestedCall{CallID: "c", Name: "n", Arguments: arguments})
		if err != nil {
			t.Fatal(err)
		}
		var back journal.RequestedCall
		if err := json.Unmarshal(written, &back); err != nil {
			t.Fatal(err)
		}
		var one, other any
		errOne, errOther := json.Unmarshal([]byte(arguments), &one), json.Unmarshal([]byte(back.Arguments), &other)
		if (errOne == nil) != (errOther == nil) {
			t.Fatalf("%q round-trips as %q", arguments, back.Arguments)
		}
		if errOne == nil {
			first, _ := json.Marshal(one)
			second, _ := json.Marshal(other)
			if !bytes.Equal(first, second) {
				t.Fatalf("%q round-trips as %q", arguments, back.Arguments)
			}
		}
	})
}
