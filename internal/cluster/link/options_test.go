package link_test

import (
	"errors"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/cluster/link"
	"github.com/psych-systems/psych-go/internal/testutil/linktest"
)

func TestConfigure_RejectsInvalidOptions(t *testing.T) {
	ca, cert, key := linktest.NewCA(t).Files(t, "a", "a.example", "127.0.0.1")
	good := link.Options{Listen: "0.0.0.0:7000", Advertise: "a.example:7000", TLS: link.TLS{CA: ca, Certificate: cert, Key: key}}
	for want, change := range map[string]func(*link.Options){
		`not ""`:                       func(o *link.Options) { o.Listen = "" },
		`not "0.0.0.0"`:                func(o *link.Options) { o.Listen = "0.0.0.0" },
		`not "127.0.0.1:0"`:            func(o *link.Options) { o.Listen = "127.0.0.1:0" },
		`not "a.example:http"`:         func(o *link.Options) { o.Advertise = "a.example:http" },
		"set the address to advertise": func(o *link.Options) { o.Advertise = "" },
		"advertise a host name":        func(o *link.Options) { o.Advertise = "[::1]:7000" },
		"b.example":                    func(o *link.Options) { o.Advertise = "b.example:7000" },
		"32 MiB":                       func(o *link.Options) { o.MaxMessage = 64 << 20 },
		"cluster.ClusterTopology":      func(o *link.Options) { o.Types = []protoreflect.FullName{"cluster.ClusterTopology"} },
		"no.such.Message":              func(o *link.Options) { o.Types = []protoreflect.FullName{"no.such.Message"} },
		"the key file":                 func(o *link.Options) { o.TLS.Key = "/no/such/key" },
		"authority file of the node":   func(o *link.Options) { o.TLS = link.TLS{} },
	} {
		options := good
		change(&options)
		_, err := link.Configure(options)
		var invalid *failure.SpecInvalid
		if !errors.As(err, &invalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v does not say %q", err, want)
		}
	}
	config, err := link.Configure(good)
	if err != nil {
		t.Fatal(err)
	}
	if config.Address() != "0.0.0.0:7000" || config.AdvertisedHost != "a.example:7000" {
		t.Errorf("it listens at %s and is dialled at %s", config.Address(), config.AdvertisedHost)
	}
	good.Listen = "[::]:7000"
	if config, err = link.Configure(good); err != nil || config.Address() != "[::]:7000" {
		t.Errorf("it listens at %v (%v)", config, err)
	}
}
