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

	"filippo.io/age"
	"github.com/restic/chunker"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

const (
	format = 1
	// workFactor is the default scrypt work factor of age. It is also the maximum that is accepted, because
	// otherwise a backup target could make the node allocate gigabytes of memory.
	workFactor = 18
	maxConfig  = 64 << 10
)

// config is the content of repository.json.
type config struct {
	Format   int
	Key      []byte // the protected struct as JSON, encrypted with age using the passphrase
	Checksum uint32 // checksum of Key, because age cannot distinguish a damaged header from a wrong passphrase
	Owner    []byte // the encrypted ID of the cluster that may write to the repository
}

// protected is the part of the repository configuration that is encrypted with the passphrase.
type protected struct {
	Volume     string
	Master     secret.Bytes
	Polynomial chunker.Pol // kept secret, so that chunk sizes do not reveal whether the backup contains a known file
}

func newConfig(o Options) (config, *keys, error) {
	if o.RandomKey {
		o.WorkFactor = 1
	}
	factor := cmp.Or(o.WorkFactor, workFactor)
	defer makeRoomForScrypt(factor)()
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
	recipient.SetWorkFactor(factor)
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
	identity, err := age.NewScryptIdentity(o.Passphrase.Reveal())
	if err != nil {
		return nil, err
	}
	identity.SetMaxWorkFactor(workFactor)
	var s protected
	var plain io.Reader
	if plain, err = age.Decrypt(bytes.NewReader(c.Key), scryptIdentity{identity}); err == nil {
		err = json.NewDecoder(plain).Decode(&s)
	}
	switch {
	case errors.Is(err, age.ErrIncorrectIdentity):
		return nil, fmt.Errorf("%w for the backups of %s: use the passphrase of the first backup", ErrPassphrase, o.Volume)
	case err != nil:
		return nil, fmt.Errorf("%w: %s/%s has an invalid key: %w", ErrDamaged, o.Volume, configName, err)
	case s.Volume != o.Volume:
		return nil, fmt.Errorf("folder %s contains the backups of volume %s: rename the folder to that volume's name", o.Volume, s.Volume)
	}
	return newKeys(s)
}

func (r *Repository) readConfig(ctx context.Context) (c config, _ error) {
	data, err := r.store.Get(ctx, configName, 0, maxConfig)
	if err != nil {
		return c, err
	}
	err = json.Unmarshal(data, &c) // Unmarshal sets Format even if a newer format has changed the types of other fields.
	switch {
	case c.Format > format:
		return c, fmt.Errorf("%w: %s has format %d, and this release reads %d; upgrade shoal", ErrNewerFormat, r.options.Volume, c.Format, format)
	case err != nil || c.Format != format || c.Checksum != crc32.ChecksumIEEE(c.Key):
		return c, r.damaged(configName, "is invalid: put back a copy of it, or use another target")
	}
	return c, nil
}

// owner returns the ID of the cluster that may write to the repository.
func (r *Repository) owner(c config) (string, error) {
	owner, err := r.keys.open(configName, c.Owner)
	if err != nil {
		return "", r.damaged(configName, "fails authentication")
	}
	return string(owner), nil
}

func (r *Repository) checkOwner(c config) error {
	owner, err := r.owner(c)
	if err != nil {
		return err
	}
	if owner != r.options.ClusterID {
		return fmt.Errorf("%w: cluster %s writes %s", ErrOtherCluster, owner, r.options.Volume)
	}
	return nil
}

// claim makes this cluster the owner of the backup repository.
func (r *Repository) claim(ctx context.Context) error {
	r.config.Owner, r.isOurs = r.keys.seal(configName, []byte(r.options.ClusterID)), true
	data, err := json.MarshalIndent(r.config, "", "\t")
	if err != nil {
		return err
	}
	return r.store.Put(ctx, configName, append(data, '\n'))
}
