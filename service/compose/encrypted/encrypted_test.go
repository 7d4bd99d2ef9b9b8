package encrypted

import (
	"bytes"
	"cmp"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

func read(t testing.TB, name string) []byte {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func testKeys(t testing.TB) (keys Keys) {
	t.Helper()
	for _, name := range []string{"keys.txt", "id_ed25519"} {
		if err := keys.Add(name, secret.New(string(read(t, name)))); err != nil {
			t.Fatal(err)
		}
	}
	return keys
}

// TestSameAsThePrograms compares decrypted files with the output of "sops -d" 3.13.3 and "age -d" 1.3.2,
// which is stored in NAME.want. Set SHOAL_SOPS_FILES to use test files from another directory.
func TestSameAsThePrograms(t *testing.T) {
	wants, _ := filepath.Glob(filepath.Join(cmp.Or(os.Getenv("SHOAL_SOPS_FILES"), "testdata"), "*.want"))
	if len(wants) == 0 {
		t.Fatal("no files")
	}
	keys := testKeys(t)
	for _, path := range wants {
		name := strings.TrimSuffix(path, ".want")
		want, _ := os.ReadFile(path)
		data, _ := os.ReadFile(name)
		forms := map[string][]byte{"as written": data}
		if !strings.HasSuffix(name, "binary.age") {
			forms["CRLF"] = bytes.ReplaceAll(data, []byte("\n"), []byte("\r\n"))
			forms["no last line end"] = bytes.TrimSpace(data)
		}
		for form, data := range forms {
			if KindOf(name, data) == Plain || KindOf(name, want) != Plain {
				t.Errorf("%s, %s: the kind is %q, and decrypted %q", name, form, KindOf(name, data), KindOf(name, want))
			}
			if got, err := Decrypt(name, data, keys); err != nil || !bytes.Equal(got.Reveal(), want) {
				t.Errorf("%s, %s: %v\n%s\nwant\n%s", name, form, err, got.Reveal(), want)
				break
			}
		}
	}
}

func TestContentDecidesWhereTheNameDoesNot(t *testing.T) {
	for _, name := range []string{"all.yaml", "all.json", "all.env", "all.ini"} {
		if got, err := Decrypt(name+".enc", read(t, name), testKeys(t)); err != nil || !bytes.Equal(got.Reveal(), read(t, name+".want")) {
			t.Errorf("%s: %v\n%s", name, err, got.Reveal())
		}
	}
}

func TestQuotedFilesArePlain(t *testing.T) {
	quoted := "example: |\n  " + strings.ReplaceAll(string(read(t, "regex.yaml")), "\n", "\n  ")
	if kind := KindOf("notes.yaml", []byte(quoted)); kind != Plain {
		t.Errorf("the kind is %s", kind)
	}
}

func TestRefusals(t *testing.T) {
	line := func(name, start string) string {
		_, rest, _ := strings.Cut(string(read(t, name)), "\n"+start)
		rest, _, _ = strings.Cut(rest, "\n")
		return start + rest + "\n"
	}
	for _, c := range []struct{ name, old, changed, want string }{
		{"regex.yaml", "user: shop", "user: root", "MAC does not match"},
		{"all.env", line("all.env", "PASSWORD="), "", "MAC does not match"},
		{"all.env", "\nPASSWORD=", "\nOTHER=", "the value of OTHER was changed, moved or added"},
		{"all.env", "sops_lastmodified=2", "sops_lastmodified=1", "MAC does not match"},
		{"all.env", line("all.env", "sops_mac="), "", "MAC does not match"},
		{"all.env", "\nPASSWORD=", "\n<<<<<<< HEAD\nPASSWORD=", "does not have the form NAME=VALUE"},
		{"maconly.yaml", "user: shop", "user: shop\nold_password: plain", "the value of old_password"},
		{"maconly.yaml", "mac_only_encrypted: true", "mac_only_encrypted: false", "MAC does not match"},
		{"regex.yaml", "    age:", "    pgp:", "encrypted for pgp, but only age keys are supported"},
		{"regex.yaml", "user: shop", "user: [", "the file is damaged"},
		{"groups.yaml", "", "", "several key_groups"},
		{"binary.age", "\n", "\r\n", ".gitattributes"},
	} {
		data := bytes.Replace(read(t, c.name), []byte(c.old), []byte(c.changed), 1)
		if got, err := Decrypt(c.name, data, testKeys(t)); err == nil || !strings.Contains(err.Error(), c.want) || !got.IsZero() {
			t.Errorf("%s with %q: %v, want %q", c.name, c.changed, err, c.want)
		}
	}
}

func TestNoKeyFits(t *testing.T) {
	other, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	identities, err := parseKeys(string(read(t, "keys.txt")))
	if err != nil {
		t.Fatal(err)
	}
	recipient := identities[0].(*age.X25519Identity).Recipient().String()
	for text, want := range map[string]string{
		other.String():             "no matching private key was found in HERE",
		other.String()[:40]:        "HERE (an age private key is incomplete",
		other.Recipient().String(): "HERE (found a public key",
		"AGE-PLUGIN-YUBIKEY-1ABC":  "HERE (keys of age plugins",
	} {
		var keys Keys
		_ = keys.Add("HERE", secret.New(text)) // Decrypt reports the invalid key below.
		_, err := Decrypt("all.json", read(t, "all.json"), keys)
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), recipient) || strings.Contains(err.Error(), text) {
			t.Errorf("%v, want %q", err, want)
		}
	}
	if _, err := Decrypt("armored.age", read(t, "armored.age"), Keys{}); err == nil || !strings.Contains(err.Error(), "X25519 (age does not record their public keys), and no private key was found") {
		t.Error(err)
	}
}

func FuzzDecrypt(f *testing.F) {
	for _, name := range []string{"all.yaml", "all.json", "all.env", "all.ini", "blob.bin"} {
		f.Add(name, read(f, name))
	}
	keys := testKeys(f)
	f.Fuzz(func(t *testing.T, name string, data []byte) {
		if got, err := Decrypt(name, data, keys); err != nil && len(got.Reveal()) > 0 {
			t.Errorf("%q with %v", got.Reveal(), err)
		}
	})
}
