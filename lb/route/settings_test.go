package route

import "testing"

func TestStickyReadsAllBooleans(t *testing.T) {
	for value, want := range map[string]*Cookie{
		"off": nil, "no": nil, "false": nil, "on": {}, "yes": {}, "true": {}, "session": {Name: "session"},
	} {
		var o options
		if err := readSticky(value, &o); err != nil {
			t.Fatal(err)
		}
		if got := o.route.Sticky; (got == nil) != (want == nil) || got != nil && got.Name != want.Name {
			t.Errorf("shoal.http.sticky=%s gives the cookie %+v, want %+v", value, got, want)
		}
	}
}
