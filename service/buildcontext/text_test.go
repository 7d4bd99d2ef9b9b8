package buildcontext

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestEncodingsOfIgnoreFile(t *testing.T) {
	for name, text := range map[string]string{
		"UTF-16LE":         "\xff\xfe.\x00e\x00n\x00v\x00\r\x00\n\x00",
		"UTF-16BE":         "\xfe\xff\x00.\x00e\x00n\x00v",
		"UTF-8 with a BOM": "\ufeff.env\r\n",
		"Latin-1":          "# caf\xe9\n.env\n",
	} {
		files := read(t, folder(t, map[string]string{".dockerignore": text, ".env": "secret"}), "Dockerfile").Files
		if len(files) != 1 || files[0].Path != ".dockerignore" {
			t.Errorf("%s: the context has %v", name, files)
		}
	}
	dir := folder(t, map[string]string{".dockerignore": ".\x00e\x00n\x00v\x00"})
	ignoreFile := filepath.Join(dir, ".dockerignore")
	if _, err := Read(t.Context(), dir, ignoreFile); err == nil || !strings.Contains(err.Error(), ignoreFile) {
		t.Errorf("UTF-16 without a BOM must be refused by name: %v", err)
	}
}
