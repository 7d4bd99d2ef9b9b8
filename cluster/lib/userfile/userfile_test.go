package userfile

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"strings"
	"testing"
)

func TestText(t *testing.T) {
	for _, data := range []string{"0\n", "\ufeff0\n", "\xff\xfe0\x00\n\x00", "\xfe\xff\x000\x00\n"} {
		if text, err := Text("file", []byte(data)); err != nil || string(text) != "0\n" {
			t.Errorf("%q: got %q, %v", data, text, err)
		}
	}
	// This text is also a valid DER sequence.
	sequence := "0\"A " + strings.Repeat("x", 32)
	if text, err := Text("file", []byte(sequence)); err != nil || string(text) != sequence {
		t.Errorf("got %q, %v", text, err)
	}
}

func TestTextReturnsTheContentWithAnError(t *testing.T) {
	for content, isText := range map[string]bool{"# caf\xe9\n": true, "a\x00b\x00": false, "\xe9\x00b\x00": false} {
		text, err := Text("file", []byte("\ufeff"+content))
		if err == nil || string(text) != content || errors.Is(err, ErrNotUTF8) != isText {
			t.Errorf("%q: got %q, %v", content, text, err)
		}
	}
}

func TestTextNamesTheFormat(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	certificate, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	for want, data := range map[string][]byte{
		"openssl x509 -inform der": certificate,
		"openssl pkey -inform der": private,
		"file:2: the byte 0xfc":    []byte("a\nf\xfc"),
		"UTF-16 without":           []byte("a\x00b\x00"),
	} {
		if _, err := Text("file", data); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
