package command

import (
	"strings"
	"testing"
)

func TestReadSecret(t *testing.T) {
	for _, input := range []string{" pw", " pw\n", "\ufeff pw\r\n", "\xff\xfe \x00p\x00w\x00\r\x00\n\x00"} {
		cli := &CLI{In: strings.NewReader(input)}
		if got, err := cli.ReadSecret(); got != " pw" || err != nil {
			t.Errorf("%q: got %q, %v", input, got, err)
		}
	}
	cli := &CLI{In: strings.NewReader("p\x00w\x00")}
	if _, err := cli.ReadSecret(); err == nil || !strings.Contains(err.Error(), "UTF-16") {
		t.Errorf("UTF-16 without a byte-order mark: %v", err)
	}
}
