package e2e

import (
	"bytes"
	"encoding/json"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"

	"filippo.io/age"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/task/volume/backup"
	"github.com/shoal-cluster/shoal/task/volume/target"
)

// cheapWorkFactor is the scrypt work factor of most backup repositories in tests. With the default factor, each
// command that opens a repository takes more than a second of processor time.
const cheapWorkFactor = 1

// createCheapRepository creates a backup repository for the volume shop_data, which belongs to the first host's cluster.
func (l *ledger) createCheapRepository(at target.Config, passphrase string) {
	l.t.Helper()
	cluster, err := dialed(l.t, l.bed.Host(0).API).SwarmInspect(l.t.Context())
	l.must(err)
	store, err := target.Open(l.t.Context(), at)
	l.must(err)
	defer store.Close()
	for _, name := range []string{"shop_data", "shop_wal"} {
		_, err = backup.Open(l.t.Context(), store, backup.Options{
			Volume:     name,
			Passphrase: secret.New(passphrase),
			ClusterID:  cluster.ID,
			Write:      true,
			WorkFactor: cheapWorkFactor,
		})
		l.must(err)
	}
}

// makeRepositoryCheap encrypts the key of the backups of shop_data in a directory again, with cheapWorkFactor.
// The key and the backups stay as their daemon wrote them.
func (l *ledger) makeRepositoryCheap(dir, passphrase string) {
	l.t.Helper()
	file := filepath.Join(dir, "shop_data", "repository.json")
	text, err := os.ReadFile(file)
	l.must(err)
	var fields map[string]any
	l.must(json.Unmarshal(text, &fields))
	var stored struct{ Key []byte }
	l.must(json.Unmarshal(text, &stored))

	identity, err := age.NewScryptIdentity(passphrase)
	l.must(err)
	plain, err := age.Decrypt(bytes.NewReader(stored.Key), identity)
	l.must(err)
	recipient, err := age.NewScryptRecipient(passphrase)
	l.must(err)
	recipient.SetWorkFactor(cheapWorkFactor)
	var key bytes.Buffer
	encrypter, err := age.Encrypt(&key, recipient)
	l.must(err)
	_, err = io.Copy(encrypter, plain)
	l.must(err)
	l.must(encrypter.Close())

	fields["Key"] = key.Bytes()
	fields["Checksum"] = crc32.ChecksumIEEE(key.Bytes())
	text, err = json.Marshal(fields)
	l.must(err)
	l.must(os.WriteFile(file, text, 0o600))
}
