package command

import (
	"os"
	"path/filepath"
	"testing"
)

// TestPassphraseFile: the file is as an editor, or PowerShell's redirection, saves it.
func TestPassphraseFile(t *testing.T) {
	for name, text := range map[string]string{
		"plain": "sesam öffne dich\n", "without a line end": "sesam öffne dich", "CRLF": "sesam öffne dich\r\n",
		"UTF-8 with a mark": "\ufeffsesam öffne dich\n", "UTF-16": "\xff\xfes\x00e\x00s\x00a\x00m\x00 \x00\xf6\x00f\x00f\x00n\x00e\x00 \x00d\x00i\x00c\x00h\x00\r\x00\n\x00",
	} {
		path := filepath.Join(t.TempDir(), "passphrase")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := passphraseFrom(path); err != nil || got != "sesam öffne dich" {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}
