package backup

import (
	"bytes"
	"encoding/json"
	"reflect"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

func TestOpenRefuses(t *testing.T) {
	existing := newMemory()
	r := open(t, existing, testOptions)
	with := func(name, data string) *memory {
		m := newMemory()
		m.objects[name] = object{data: []byte(data)}
		return m
	}
	altered := func(change func(*config)) *memory {
		c := config{r.config.Format, bytes.Clone(r.config.Key), r.config.Checksum, bytes.Clone(r.config.Owner)}
		change(&c)
		data, err := json.Marshal(c)
		must(t, err)
		return with("db/"+configName, string(data))
	}
	same := func(*Options) {}
	for _, c := range []struct {
		store  *memory
		change func(*Options)
		want   error
		text   string
	}{
		{existing, func(o *Options) { o.Passphrase = secret.New("other") }, ErrPassphrase, "db"},
		{existing, func(o *Options) { o.ClusterID = "two" }, ErrOtherCluster, "cluster one"},
		{existing, func(o *Options) { o.Volume, o.Write = "web", false }, ErrNoRepository, "web"},
		{existing, func(o *Options) { o.Volume = "../db" }, nil, "invalid volume name"},
		{existing, func(o *Options) { o.Passphrase = secret.Value{} }, nil, "no passphrase"},
		{with("db/photos/1.jpg", ""), same, ErrNotEmpty, "photos/"},
		{with("db/"+configName, `{"Key":1,"Format":2}`), same, ErrNewerFormat, "format 2"},
		{with("db/"+configName, ""), same, ErrDamaged, configName},
		{altered(func(c *config) { c.Key[40] ^= 1 }), same, ErrDamaged, configName},
		{altered(func(c *config) { c.Owner[20] ^= 1 }), same, ErrDamaged, configName},
		{with("web/"+configName, string(existing.objects["db/"+configName].data)), func(o *Options) { o.Volume = "web" }, nil, "backups of volume db"},
	} {
		o, before := testOptions, c.store.clone()
		c.change(&o)
		_, err := Open(t.Context(), c.store, o)
		fails(t, err, c.want, c.text)
		if !reflect.DeepEqual(c.store.objects, before.objects) {
			t.Errorf("%v: the store has changed", err)
		}
	}
	open(t, with("db/."+configName+".X", "{"), testOptions) // left by an interrupted creation of the repository
}

func TestAnotherCluster(t *testing.T) {
	store, dir := newMemory(), t.TempDir()
	write(t, dir, "a", []byte("data"))
	first := open(t, store, testOptions)
	backUp(t, first, dir)

	o := testOptions
	o.ClusterID, o.Write = "two", false
	reader := open(t, &hooked{Store: store, hook: func(_ int, written string, do func() error) error {
		if written != "" {
			t.Errorf("a reader wrote %s", written)
		}
		return do()
	}}, o)
	restores(t, reader, Latest, dir)
	_, err := reader.Prune(t.Context(), 1)
	fails(t, err, nil, "only for reading")

	o.Write, o.TakeOver = true, true
	backUp(t, open(t, store, o), dir)
	_, _, err = first.Backup(t.Context(), dir, BackupOptions{})
	fails(t, err, ErrOtherCluster, "cluster two")
}

// TestCreatedTwice covers two nodes that both found the folder empty and both created a repository.
func TestCreatedTwice(t *testing.T) {
	store := newMemory()
	loser := open(t, newMemory(), testOptions).on(store)
	open(t, store, testOptions)
	_, _, err := loser.Backup(t.Context(), t.TempDir(), BackupOptions{})
	fails(t, err, nil, "was replaced")
}
