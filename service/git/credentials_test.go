package git

import (
	"crypto/ed25519"
	"encoding/pem"
	"errors"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"github.com/shoal-cluster/shoal/cluster/lib/userfile"
)

// asPowerShellWrites encodes ASCII text as UTF-16 with a byte-order mark and Windows line endings.
func asPowerShellWrites(text string) []byte {
	data := []byte{0xFF, 0xFE}
	for _, c := range []byte(strings.ReplaceAll(text, "\n", "\r\n")) {
		data = append(data, c, 0)
	}
	return data
}

func TestCredentialsFromWindows(t *testing.T) {
	if user, token, err := Token(asPowerShellWrites("ada:secret\n")); user != "ada" || token != "secret" || err != nil {
		t.Errorf("token in UTF-16: %q, %q, %v", user, token, err)
	}
	block, err := ssh.MarshalPrivateKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), "")
	if err != nil {
		t.Fatal(err)
	}
	key := asPowerShellWrites(string(pem.EncodeToMemory(block)))
	if _, err := sshKey(key); err != nil {
		t.Errorf("key in UTF-16: %v", err)
	}
	if _, err := sshKey(key[2:]); err == nil || !strings.Contains(err.Error(), "UTF-16") {
		t.Errorf("key in UTF-16 without a byte-order mark: %v", err)
	}
	if _, err := sshKey([]byte("PuTTY-User-Key-File-3: ssh-ed25519\r\n")); !errors.Is(err, userfile.ErrPuTTYKey) {
		t.Errorf("key from PuTTY: %v", err)
	}
}
