package parse

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/docker/go-units"
)

const day = 24 * time.Hour

func TestDuration(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"0": 0, "0d": 0, "500ms": 500 * time.Millisecond, "7d": 7 * day, "1d12h": 36 * time.Hour, "12h1d": 36 * time.Hour,
		"1.5d": 36 * time.Hour, "2w": 14 * day, "-1d1h": -25 * time.Hour, "+1d": day, "65535d": 65535 * day,
	} {
		if got, err := Duration(text); err != nil || got != want {
			t.Errorf("Duration(%q) = %s, %v; want %s", text, got, err, want)
		}
	}
	for _, text := range []string{"", "-", "7", "d", ".d", "1d0", "1d5", "1d-1h", "--1d", "1 d", "1D", "1day", "106752d", "106751d24h"} {
		if got, err := Duration(text); err == nil {
			t.Errorf("Duration(%q) = %s, want an error", text, got)
		}
	}
}

func TestBool(t *testing.T) {
	for want, words := range map[bool]string{true: "true TRUE t 1 yes Yes on", false: "false False F 0 no off OFF"} {
		for _, text := range strings.Fields(words) {
			if got, err := Bool(text); err != nil || got != want || QueryFlag(text) != want || IsTrue(text) != want {
				t.Errorf("%q is not read as %t", text, want)
			}
		}
	}
	for text, inQuery := range map[string]bool{"": false, "None": false, "maybe": true, "2": true} {
		if _, err := Bool(text); err == nil || QueryFlag(text) != inQuery {
			t.Errorf("%q: Bool has the error %v, and QueryFlag is %t", text, err, QueryFlag(text))
		}
	}
}

func TestSize(t *testing.T) {
	for text, want := range map[string]int64{"0": 0, "12": 12, "512m": 512 << 20, "1.5GB": 3 << 29, "2 GiB": 2 << 30} {
		if got, err := Size(text); err != nil || got != want {
			t.Errorf("Size(%q) = %d, %v; want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"", "m", "-1", "1x", "1e30", "9000000p", "NaN b", "inf b"} {
		if got, err := Size(text); err == nil {
			t.Errorf("Size(%q) = %d, want an error", text, got)
		}
	}
}

func TestTimestamp(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	for text, want := range map[string]string{"7d": "395200", "1m": "999940", "0": "0", "1970-01-02T00:00:00Z": "86400.000000000"} {
		if got, err := Timestamp(text, now); err != nil || got != want {
			t.Errorf("Timestamp(%q) = %q, %v; want %q", text, got, err, want)
		}
	}
}

// TestDurationIsSumOfParts builds durations whose value is known from random parts.
func TestDurationIsSumOfParts(t *testing.T) {
	names := []string{"ns", "ms", "s", "m", "h", "d", "w"}
	lengths := []time.Duration{1, time.Millisecond, time.Second, time.Minute, time.Hour, day, 7 * day}
	random := rand.New(rand.NewPCG(1, 2))
	for range 5000 {
		var text string
		var want time.Duration
		for range 1 + random.IntN(4) {
			n, unit := random.IntN(1000), random.IntN(len(names))
			text += fmt.Sprint(n, names[unit])
			want += time.Duration(n) * lengths[unit]
		}
		if got, err := Duration(text); err != nil || got != want {
			t.Fatalf("Duration(%q) = %s, %v; want %s", text, got, err, want)
		}
	}
}

func TestRandomValuesKeepTheirMeaning(t *testing.T) {
	pieces := strings.Split("0|1|7|24|65535|9999999999|.|-|+| |d|w|h|m|s|ms|µs|k|g|b|iB|e|t|F|true|off", "|")
	random := rand.New(rand.NewPCG(3, 4))
	for range 50_000 {
		var text string
		for range random.IntN(6) {
			text += pieces[random.IntN(len(pieces))]
		}
		checkMeaning(t, text)
	}
}

func FuzzValuesKeepTheirMeaning(f *testing.F) {
	for _, seed := range []string{"", "7d", "1d12h", "-1.5w", "106751d23h", "512m", "1e30", "True", "off"} {
		f.Add(seed)
	}
	f.Fuzz(checkMeaning)
}

// checkMeaning compares the parsers with those of earlier releases: what these accepted has the same value.
func checkMeaning(t *testing.T, text string) {
	d, err := Duration(text)
	earlier, earlierErr := time.ParseDuration(text)
	if number, ok := strings.CutSuffix(text, "d"); ok {
		var days uint64
		days, earlierErr = strconv.ParseUint(number, 10, 16)
		earlier = time.Duration(days) * day
	}
	if earlierErr == nil && (err != nil || d != earlier) {
		t.Fatalf("Duration(%q) = %s, %v; it was %s", text, d, err, earlier)
	}
	if err == nil {
		if d < 0 && text[0] != '-' {
			t.Fatalf("Duration(%q) overflows to %s", text, d)
		}
		if same, err := time.ParseDuration(WithoutDays(text)); err != nil || same != d {
			t.Fatalf("WithoutDays(%q) = %q, which is not %s", text, WithoutDays(text), d)
		}
	}

	if was, err := strconv.ParseBool(text); err == nil {
		if on, err := Bool(text); err != nil || on != was {
			t.Fatalf("Bool(%q) = %t, %v; it was %t", text, on, err, was)
		}
	}

	size, err := Size(text)
	if size < 0 {
		t.Fatalf("Size(%q) = %d", text, size)
	}
	was, earlierErr := units.RAMInBytes(text)
	if earlierErr == nil && was > 0 && was < 1<<62 && (err != nil || size != was) {
		t.Fatalf("Size(%q) = %d, %v; it was %d", text, size, err, was)
	}
}
