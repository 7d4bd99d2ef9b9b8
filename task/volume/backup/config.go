package backup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"runtime/debug"

	"filippo.io/age"
	"github.com/restic/chunker"

	"shoal/internal/secret"
)

const (
	format = 1
	// workFactor is age's default for scrypt. It is also the limit, or a target could ask for gigabytes.
	workFactor = 18
	maxConfig  = 64 << 10
)

// config is the content of repository.json.
type config struct {
	Format   int
	Key      []byte // the JSON of type protected, encrypted with age and the passphrase
	Checksum uint32 // of Key: age cannot tell a damaged header from a wrong passphrase
	Owner    []byte // the ID of the cluster that may write, sealed
}

// protected is what the passphrase protects.
type protected struct {
	Volume     string
	Master     secret.Bytes
	Polynomial chunker.Pol // secret, so that the sizes of chunks do not reveal known files
}

func newConfig(o Options) (config, *keys, error) {
	defer debug.FreeOSMemory() // scrypt's, which an idle daemon would keep for minutes
	polynomial, err := chunker.RandomPolynomial()
	if err != nil {
		return config{}, nil, err
	}
	master := make([]byte, 32)
	rand.Read(master)
	s := protected{o.Volume, secret.NewBytes(master), polynomial}
	recipient, err := age.NewScryptRecipient(o.Passphrase.Reveal())
	if err != nil {
		return config{}, nil, err
	}
	recipient.SetWorkFactor(cmp.Or(o.workFactor, workFactor))
	var key bytes.Buffer
	w, err := age.Encrypt(&key, recipient)
	if err != nil {
		return config{}, nil, err
	}
	if err := errors.Join(json.NewEncoder(w).Encode(s), w.Close()); err != nil {
		return config{}, nil, err
	}
	k, err := newKeys(s)
	return config{Format: format, Key: key.Bytes(), Checksum: crc32.ChecksumIEEE(key.Bytes())}, k, err
}

func (c config) unlock(o Options) (*keys, error) {
	defer debug.FreeOSMemory()
	identity, err := age.NewScryptIdentity(o.Passphrase.Reveal())
	if err != nil {
		return nil, err
	}
	identity.SetMaxWorkFactor(workFactor)
	var s protected
	var plain io.Reader
	if plain, err = age.Decrypt(bytes.NewReader(c.Key), identity); err == nil {
		err = json.NewDecoder(plain).Decode(&s)
	}
	switch {
	case errors.Is(err, age.ErrIncorrectIdentity):
		return nil, fmt.Errorf("%w for the backups of %s: use that of the first backup", ErrPassphrase, o.Volume)
	case err != nil:
		return nil, fmt.Errorf("%w: %s/%s has an invalid key: %w", ErrDamaged, o.Volume, configName, err)
	case s.Volume != o.Volume:
		return nil, fmt.Errorf("folder %s has the backups of volume %s: rename it to that", o.Volume, s.Volume)
	}
	return newKeys(s)
}

func (r *Repository) readConfig(ctx context.Context) (c config, _ error) {
	data, err := r.store.Get(ctx, configName, 0, maxConfig)
	if err != nil {
		return c, err
	}
	err = json.Unmarshal(data, &c) // it sets Format even if a later format changes the types of other fields
	switch {
	case c.Format > format:
		return c, fmt.Errorf("%w: %s has format %d, and this release reads %d; upgrade shoal", ErrNewerFormat, r.options.Volume, c.Format, format)
	case err != nil || c.Format != format || c.Checksum != crc32.ChecksumIEEE(c.Key):
		return c, r.damaged(configName, "is invalid: put back a copy of it, or use another target")
	}
	return c, nil
}

func (r *Repository) checkOwner(c config) error {
	owner, err := r.keys.open(configName, c.Owner)
	if err != nil {
		return r.damaged(configName, "fails authentication")
	}
	if string(owner) != r.options.ClusterID {
		return fmt.Errorf("%w: cluster %s writes %s", ErrOtherCluster, owner, r.options.Volume)
	}
	return nil
}

// claim makes this cluster the owner.
func (r *Repository) claim(ctx context.Context) error {
	r.config.Owner, r.isOurs = r.keys.seal(configName, []byte(r.options.ClusterID)), true
	data, err := json.MarshalIndent(r.config, "", "\t")
	if err != nil {
		return err
	}
	return r.store.Put(ctx, configName, append(data, '\n'))
}
