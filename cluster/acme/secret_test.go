package acme

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/binary"
	"encoding/pem"
	"math/big"
	"strings"
	"testing"
	"time"
	"unicode/utf16"
)

func block(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

// family is a test certificate chain: a root, an intermediate, and a leaf certificate for www.shoal.dev and
// *.shoal.dev.
type family struct {
	root, middle, leaf, key string
	pair                    *pair
}

func newFamily(t *testing.T, now time.Time) family {
	t.Helper()
	make := func(c *x509.Certificate, by *pair) *pair {
		c.NotBefore, c.NotAfter = now, now.Add(time.Hour)
		p, err := issue(c, by)
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	ca := func(name string) *x509.Certificate {
		return &x509.Certificate{Subject: pkix.Name{CommonName: name}, IsCA: true, KeyUsage: x509.KeyUsageCertSign}
	}
	root := make(ca("root"), nil)
	middle := make(ca("middle"), root)
	leaf := make(&x509.Certificate{Subject: pkix.Name{CommonName: "leaf"}, DNSNames: []string{"www.shoal.dev", "*.shoal.dev"}}, middle)
	return family{string(root.chainPEM()), string(middle.chainPEM()), string(leaf.chainPEM()), string(leaf.keyPEM), leaf}
}

// TestSecretForms checks that the common formats in which users store a certificate and its key in a secret
// can be parsed.
func TestSecretForms(t *testing.T) {
	now := time.Now()
	f := newFamily(t, now)
	other := newFamily(t, now)
	ec, err := x509.MarshalECPrivateKey(f.pair.key.(*ecdsa.PrivateKey))
	if err != nil {
		t.Fatal(err)
	}
	all := f.leaf + f.middle + f.key
	wide := []byte{0xff, 0xfe}
	for _, u := range utf16.Encode([]rune(strings.ReplaceAll(all, "\n", "\r\n"))) {
		wide = binary.LittleEndian.AppendUint16(wide, u)
	}
	for what, data := range map[string]string{
		"as it should be":  all,
		"key first":        f.key + f.leaf + f.middle,
		"upside down":      f.root + f.middle + f.key + f.leaf,
		"twice":            all + all,
		"CRLF":             strings.ReplaceAll(all, "\n", "\r\n"),
		"byte order marks": "\ufeff" + f.leaf + "\ufeff" + f.middle + "\ufeff" + f.key,
		"PowerShell":       string(wide),
		"text between":     "Bag Attributes\n  friendlyName: x\nsubject=CN = leaf\n" + f.leaf + "\nissuer:\n" + f.middle + "# my key\n" + f.key + "end",
		"indented":         "  " + strings.ReplaceAll(all, "\n", "  \n  "),
		"joined":           strings.TrimSpace(f.leaf) + strings.TrimSpace(f.middle) + strings.TrimSpace(f.key),
		"EC key":           f.leaf + f.middle + block("EC PARAMETERS", []byte{6, 8, 42, 134, 72, 206, 61, 3, 1, 7}) + block("EC PRIVATE KEY", ec),
		"a second key":     other.key + all,
	} {
		p, err := parsePair([]byte(data))
		if err != nil {
			t.Errorf("%s: %v", what, err)
			continue
		}
		if got := string(p.chainPEM()); got != f.leaf+f.middle || string(p.keyPEM) != f.key {
			t.Errorf("%s: chain of %d: %s", what, len(p.chain), got)
		}
	}
}

// checkSecret returns an error if the certificate in a secret cannot be served for a host name.
func checkSecret(data []byte, name string, now time.Time) error {
	p, err := parsePair(data)
	if err != nil {
		return err
	}
	return p.check(canonical(name), now)
}

func TestRSAKey(t *testing.T) {
	now := time.Now()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	c := &x509.Certificate{SerialNumber: big.NewInt(1), NotBefore: now, NotAfter: now.Add(time.Hour), DNSNames: []string{"a.shoal.dev"}}
	der, err := x509.CreateCertificate(rand.Reader, c, c, crypto.PublicKey(&key.PublicKey), key)
	if err != nil {
		t.Fatal(err)
	}
	if err := checkSecret([]byte(block("RSA PRIVATE KEY", x509.MarshalPKCS1PrivateKey(key))+block("CERTIFICATE", der)), "A.shoal.dev.", now.Add(time.Second)); err != nil {
		t.Error(err)
	}
}

// TestBadSecrets checks that the error message for an invalid TLS secret says what is wrong with the secret.
func TestBadSecrets(t *testing.T) {
	now := time.Now().Add(time.Second)
	f, other := newFamily(t, now.Add(-time.Minute)), newFamily(t, now.Add(-time.Minute))
	old, early := newFamily(t, now.Add(-2*time.Hour)), newFamily(t, now.Add(time.Minute))
	damaged := f.leaf[:100] + f.leaf[104:] // Three bytes are missing.
	damagedKey := block("PRIVATE KEY", []byte("x"))
	for what, c := range map[string]struct{ data, name, want string }{
		"good":          {f.leaf + f.key, "www.shoal.dev", ""},
		"wildcard":      {f.leaf + f.key, "b.shoal.dev", ""},
		"wildcard name": {f.leaf + f.key, "*.shoal.dev", ""},
		"other name":    {f.leaf + f.key, "shoal.dev", "is for www.shoal.dev, *.shoal.dev, not for shoal.dev"},
		"empty":         {"", "a", "neither certificate nor key"},
		"binary":        {"0\x82\x01", "a", "openssl pkcs12"},
		"no key":        {f.leaf, "a", "no private key"},
		"no leaf":       {f.key, "a", "no certificate"},
		"wrong key":     {f.leaf + other.key, "a", "does not belong to the certificate of www.shoal.dev"},
		"expired":       {old.leaf + old.key, "www.shoal.dev", "expired on"},
		"early":         {early.leaf + early.key, "www.shoal.dev", "not valid before"},
		"encrypted":     {f.leaf + block("ENCRYPTED PRIVATE KEY", []byte("x")), "a", "passphrase"},
		"old encrypted": {f.leaf + "-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-256-CBC,00\n\nAAAA\n-----END RSA PRIVATE KEY-----\n", "a", "passphrase"},
		"damaged":       {damaged + f.key, "www.shoal.dev", "damaged"},
		"damaged key":   {f.leaf + damagedKey, "www.shoal.dev", "private key is damaged"},
		"common name":   {f.middle + f.key, "a", "does not belong"},
	} {
		err := checkSecret([]byte(c.data), c.name, now)
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: %v, want %q", what, err, c.want)
		}
	}
}

func FuzzSecret(f *testing.F) {
	f.Add([]byte("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"))
	f.Add([]byte("\xff\xfe-\x00"))
	f.Fuzz(func(t *testing.T, data []byte) {
		p, err := parsePair(data)
		if err == nil && !bytes.Contains(p.keyPEM, []byte("PRIVATE KEY")) {
			t.Error("a pair without a key")
		}
	})
}
