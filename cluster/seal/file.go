package seal

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// formatVersion is the version of the data key file format. Increase it when the previous release could not
// read the new file.
const formatVersion = 1

// Lock says how the managers' data keys are protected on disk.
type Lock struct {
	// Epoch counts the changes to the autolock setting and the unlock key, so that a manager that replays its
	// raft log does not revert to an older setting.
	Epoch uint64
	// Key is the unlock key that encrypts the data key. If it is nil, the data key is stored unencrypted.
	Key *UnlockKey
}

// File is the file that stores a manager's data key.
type File struct {
	path   string
	owner  Owner
	epoch  uint64
	keyID  string
	locked bool
	data   []byte // the data key, encrypted with the unlock key if locked is true
}

// content is the JSON content of the file.
type content struct {
	Format    int
	ClusterID string
	NodeID    string
	Epoch     uint64
	KeyID     string
	Locked    bool
	Key       secret.Bytes
}

// checksummedContent wraps the content of the data key file with a checksum, so that a damaged file is not mistaken for
// a wrong unlock key.
type checksummedContent struct {
	Content json.RawMessage
	Sum     string
}

// Create writes the file for a new data key.
func Create(path string, k *Key, lock Lock) (*File, error) {
	f := &File{path: path, owner: k.owner}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, fmt.Errorf("create directory for the data key: %w", err)
	}
	return f, f.Rewrap(k, lock)
}

// Load reads a node's data key file. If the file is missing, the error is errdefs.ErrNotFound.
func Load(path string, owner Owner) (*File, error) {
	if err := discard(path + suffixNew); err != nil {
		return nil, fmt.Errorf("remove partially written data key file: %w", err)
	}
	raw, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("data key %s does not exist: %w", path, errdefs.ErrNotFound)
	}
	if err != nil {
		return nil, fmt.Errorf("read data key: %w", err)
	}
	c, err := decode(raw)
	if err != nil {
		return nil, fmt.Errorf(
			"data key %s is damaged (%w); move the data directory away and join again, or restore a backup (shoal backup restore): %w",
			path,
			err,
			errdefs.ErrDataLoss,
		)
	}
	switch {
	case c.Format != formatVersion:
		return nil, fmt.Errorf(
			"data key %s has format %d, this release reads format %d; run the release that wrote it: %w",
			path,
			c.Format,
			formatVersion,
			errdefs.ErrFailedPrecondition,
		)
	case c.ClusterID != owner.ClusterID || c.NodeID != owner.NodeID:
		return nil, fmt.Errorf("data key %s belongs to node %s in cluster %s, but this is node %s in cluster %s; "+
			"move the data directory away and join again, or restore the whole directory from one backup: %w",
			path, c.NodeID, c.ClusterID, owner.NodeID, owner.ClusterID, errdefs.ErrFailedPrecondition)
	}
	return &File{path: path, owner: owner, epoch: c.Epoch, keyID: c.KeyID, locked: c.Locked, data: c.Key.Reveal()}, nil
}

func decode(raw []byte) (content, error) {
	var (
		g checksummedContent
		c content
	)
	if err := json.Unmarshal(raw, &g); err != nil {
		return c, err
	}
	if g.Sum != checksum(g.Content) {
		return c, errors.New("checksum mismatch")
	}
	if err := json.Unmarshal(g.Content, &c); err != nil {
		return c, err
	}
	size := KeySize
	if c.Locked {
		size += Overhead
	}
	if c.Format == formatVersion && len(c.Key.Reveal()) != size {
		return c, errors.New("the key has the wrong length")
	}
	return c, nil
}

func checksum(b []byte) string {
	sum := crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli))
	return hex.EncodeToString([]byte{byte(sum >> 24), byte(sum >> 16), byte(sum >> 8), byte(sum)})
}

// Locked reports whether opening the data key needs the unlock key.
func (f *File) Locked() bool { return f.locked }

// Epoch returns the Lock.Epoch with which the data key file was written.
func (f *File) Epoch() uint64 { return f.epoch }

// errWrongKey is returned by Open for a wrong unlock key.
var errWrongKey = errdefs.ErrUnauthenticated.WithMessage("invalid key provided")

// Open returns the data key. The unlock key is only needed if the data key is locked. If the unlock key is
// wrong, the error is errdefs.ErrUnauthenticated.
func (f *File) Open(unlock *UnlockKey) (*Key, error) {
	var raw [KeySize]byte
	if !f.locked {
		copy(raw[:], f.data)
	} else {
		if unlock == nil {
			return nil, errWrongKey
		}
		plain, err := keyOf(*unlock, f.owner).Open(f.place(), f.data)
		if err != nil || len(plain) != KeySize {
			return nil, errWrongKey
		}
		copy(raw[:], plain)
	}
	k := keyOf(raw, f.owner)
	if k.id != f.keyID {
		return nil, fmt.Errorf("data key %s is damaged (the key does not match its stored ID); "+
			"move the data directory away and join again, or restore a backup (shoal backup restore): %w", f.path, errdefs.ErrDataLoss)
	}
	return k, nil
}

func (f *File) place() Place { return Place{Kind: kindDataKey, Name: f.keyID, Index: f.epoch} }

// Rewrap rewrites the data key file with a different unlock key, or with none. The write is atomic: after a
// crash, the file has either the old or the new protection.
func (f *File) Rewrap(k *Key, lock Lock) error {
	next := File{path: f.path, owner: k.owner, epoch: lock.Epoch, keyID: k.id, locked: lock.Key != nil}
	next.data = k.raw[:]
	if lock.Key != nil {
		next.data = keyOf(*lock.Key, k.owner).Seal(next.place(), k.raw[:])
	}
	body, err := json.Marshal(content{
		Format: formatVersion, ClusterID: k.owner.ClusterID, NodeID: k.owner.NodeID,
		Epoch: next.epoch, KeyID: next.keyID, Locked: next.locked, Key: secret.NewBytes(next.data),
	})
	if err != nil {
		return fmt.Errorf("encode data key: %w", err)
	}
	raw, err := json.Marshal(checksummedContent{Content: body, Sum: checksum(body)})
	if err != nil {
		return fmt.Errorf("encode data key: %w", err)
	}
	if err := replace(f.path, append(raw, '\n')); err != nil {
		return fmt.Errorf("write data key: %w", err)
	}
	*f = next
	return nil
}

// suffixNew is the suffix of the temporary file used to write the data key. The name is fixed, because a
// crash may leave an unencrypted key in that file, and Load must be able to find and wipe it.
const suffixNew = ".new"

func discard(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	wipe(f)
	return errors.Join(f.Close(), os.Remove(path))
}

// replace replaces a file atomically and then overwrites the old content, which may be an unencrypted key.
// The overwrite has no effect if the disk or filesystem does not write in place.
func replace(path string, data []byte) (err error) {
	old, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if old != nil {
		defer func() { err = errors.Join(err, old.Close()) }()
	}
	tmp, err := os.OpenFile(path+suffixNew, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = tmp.Write(data)
	if err == nil {
		err = tmp.Sync()
	}
	if err = errors.Join(err, tmp.Close()); err != nil {
		return errors.Join(err, os.Remove(tmp.Name()))
	}
	if err := os.Rename(tmp.Name(), path); err != nil {
		return err
	}
	if err := atomicfile.SyncDir(filepath.Dir(path)); err != nil {
		return err
	}
	if old != nil {
		wipe(old)
	}
	return nil
}

// wipe overwrites a file that was replaced or is about to be removed with zeros. It ignores errors, because
// wiping is only a best effort.
func wipe(f *os.File) {
	info, err := f.Stat()
	if err != nil {
		return
	}
	if _, err := f.WriteAt(make([]byte, info.Size()), 0); err == nil {
		_ = f.Sync()
	}
}
