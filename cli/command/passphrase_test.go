package command

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// TestPassphraseFile checks that a passphrase file is read correctly in the encodings and line endings that
// editors and PowerShell redirection produce.
func TestPassphraseFile(t *testing.T) {
	for name, text := range map[string]string{
		"plain": "sesam öffne dich\n", "without a line end": "sesam öffne dich", "CRLF": "sesam öffne dich\r\n",
		"UTF-8 with a mark": "\ufeffsesam öffne dich\n", "UTF-16": "\xff\xfes\x00e\x00s\x00a\x00m\x00 \x00\xf6\x00f\x00f\x00n\x00e\x00 \x00d\x00i\x00c\x00h\x00\r\x00\n\x00",
	} {
		path := filepath.Join(t.TempDir(), "passphrase")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := passphraseFrom(path); err != nil || got.Text() != "sesam öffne dich" {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}

// TestPassphraseSources checks that a passphrase file and the environment variable yield the same passphrase.
// It also checks that both still decrypt backups that earlier releases created with either source.
func TestPassphraseSources(t *testing.T) {
	for _, c := range []struct{ text, earlierFile, earlierVariable string }{
		{"correct horse \n", "correct horse ", "correct horse"},
		{"\t correct horse\r\n", "\t correct horse", "correct horse"},
		{"\ufeffcorrect horse", "correct horse", "\ufeffcorrect horse"},
	} {
		path := filepath.Join(t.TempDir(), "passphrase")
		if err := os.WriteFile(path, []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		file, err := passphraseFrom(path)
		if err != nil {
			t.Fatal(err)
		}
		t.Setenv(passphraseVariable, c.text)
		variable, err := new(CLI).Passphrase(Input{Set: flags.Set{PassphraseFlag()}}, true, false)
		if err != nil {
			t.Fatal(err)
		}
		if file.Text() != "correct horse" || variable.Text() != "correct horse" {
			t.Errorf("%q: the file means %q, and the variable %q", c.text, file.Text(), variable.Text())
		}
		for _, p := range []Passphrase{file, variable} {
			spellings := secret.RevealAll(p)
			if !slices.Contains(spellings, c.earlierFile) || !slices.Contains(spellings, c.earlierVariable) {
				t.Errorf("%q: the spellings %q do not open all earlier backups", c.text, spellings)
			}
		}
	}
}
