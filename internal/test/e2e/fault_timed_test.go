package e2e

import "testing"

// TestTimeLimits runs the fault tests that fail if a daemon is slowed down by seconds, so it does not run in
// parallel with other tests. Its subtests mostly wait, and together need about one processor.
func TestTimeLimits(t *testing.T) {
	for name, test := range map[string]func(*testing.T){
		"AddressesChange":     addressesChange,
		"FloatingAddress":     floatingAddress,
		"NetworkSettingsLost": networkSettingsLost,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
}
