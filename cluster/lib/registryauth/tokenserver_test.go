package registryauth

import "testing"

func TestBelongsTo(t *testing.T) {
	for _, test := range []struct {
		tokenServer, registry string
		want                  bool
	}{
		{"10.0.0.5", "10.0.0.5", true},
		{"192.168.1.2", "10.0.0.5", true},
		{"fd00::5", "fd00::5", true},
		{"127.0.0.1", "localhost", true},
		{"fd00::6", "fd00::5", false},
		{"127.0.0.1", "10.0.0.5", false},
		{"169.254.0.1", "10.0.0.5", false},
		{"10.0.0.5", "203.0.113.1", false},
		{"10.0.0.5", "registry.example.com", false},
	} {
		if got := belongsTo(test.tokenServer, test.registry); got != test.want {
			t.Errorf("%+v: got %t", test, got)
		}
	}
}
