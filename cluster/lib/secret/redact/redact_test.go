package redact

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"strconv"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

func TestText(t *testing.T) {
	const password, long = `p@ss "w/rd`, "postgres://shop:Zq81hTr0vvLm@database-of-shop/orders"
	var r Redactor
	r.Add(secret.NewAll([]string{password, long, "wren", "1", "8080", "true", "shop", "first-line\nsecond-line\n"})...)
	r.AddPublic("services: {database-of-shop: {}}")
	for text, want := range map[string]string{
		"is " + password + ".":                 "is [redacted].",
		"is " + strconv.Quote(password):        `is "[redacted]"`,
		"?p=" + url.QueryEscape(password):      "?p=[redacted]",
		"is " + strings.ToUpper(password):      "is [redacted]",
		fmt.Sprintf("%x", password):            "[redacted]",
		"cut: " + long[:24] + "...":            "cut: [redacted]...",
		"second-line\nnext":                    "[redacted]\nnext",
		"a wren, a wrench":                     "a [redacted], a wrench",
		"1/1 tasks of shop on port 8080: true": "1/1 tasks of shop on port 8080: true",
		"Creating service database-of-shop":    "Creating service database-of-shop",
	} {
		if got := r.Text(text); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
	for _, user := range []string{"a:", "ab:", "abc:"} {
		if got := r.Text(base64.StdEncoding.EncodeToString([]byte(user + password))); !strings.Contains(got, secret.Placeholder) {
			t.Errorf("base64 after %q: %s", user, got)
		}
	}
}

// Different UTF-8 characters can begin or end with the same bytes, and redaction must not split a character.
func TestTextKeepsCharactersWhole(t *testing.T) {
	var r Redactor
	r.Add(secret.New("é-long-password-ä"))
	if got, want := r.Text("is ©-long-password-ö."), "is [redacted]."; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestErrorHasNoPiecesOfParsedValues(t *testing.T) {
	var r Redactor
	r.AddParsed(secret.New("web:12xyz/Qrs"))
	r.AddPublic("web")
	err := r.Error(fmt.Errorf(`service web: unknown unit "xyz", invalid proto qrs: %w`, fs.ErrInvalid))
	if want := `service web: unknown unit "[redacted]", invalid proto [redacted]: invalid argument`; err.Error() != want || !errors.Is(err, fs.ErrInvalid) {
		t.Errorf("got %v, want %s", err, want)
	}
	if text := fmt.Sprintf("%#v %+v", err, &r); strings.Contains(text, "xyz") {
		t.Error(text)
	}
}

func TestWriterFindsSecretsAcrossWrites(t *testing.T) {
	var r Redactor
	var out strings.Builder
	w := NewWriter(&out, &r)
	r.Add(secret.New("hunter2"))
	for _, c := range []byte("a hunter2\nb hunter2") {
		if _, err := w.Write([]byte{c}); err != nil {
			t.Fatal(err)
		}
	}
	if out.String() != "a [redacted]\n" {
		t.Errorf("before the end: %q", out.String())
	}
	if err := w.Flush(); err != nil || out.String() != "a [redacted]\nb [redacted]" {
		t.Errorf("%q, %v", out.String(), err)
	}
}
