package api

import (
	"slices"
	"strings"
	"testing"
)

func TestLoggedRequestIsOneLine(t *testing.T) {
	r := LoggedRequest{ID: "0123456789abcdef", Client: "192.0.2.1", Method: "GET", Host: "a.test", Path: "/x?y", Status: 200, Seconds: 0.00123}
	if got, want := r.String(), "200  1.23ms GET a.test/x?y id=0123456789abcdef client=192.0.2.1"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	r = LoggedRequest{Method: "GET", Path: "/\u009b2J\xff", User: "ann id=forged\n", Seconds: 2.5}
	if got, want := r.String(), `000    2.5s GET "/\u009b2J\xff" user="ann id=forged\n"`; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestParseStatusRanges(t *testing.T) {
	got, err := ParseStatusRanges([]string{"404,5XX", "0"})
	if want := []StatusRange{{404, 404}, {500, 599}, {0, 0}}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
	for _, text := range []string{"", "xx", "6xx", "50x", "42", "-1", "+500", "1000", "error"} {
		if _, err := ParseStatusRanges([]string{text}); err == nil || !strings.Contains(err.Error(), `"`+text+`"`) {
			t.Errorf("%q: %v", text, err)
		}
	}
}
