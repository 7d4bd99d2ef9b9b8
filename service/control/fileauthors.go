package control

import (
	"maps"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// maxFileRecords is the number of a stack's records above which those of paths without services and data are dropped.
const maxFileRecords = 100

// fileAuthors is Cluster.FileAuthors while a transaction is checked.
type fileAuthors struct {
	*Control
	before, after *store.View
	// records is nil until the transaction turns out to concern project files.
	records map[string]api.FileAuthors
	// loaded has the results of load, by stack.
	loaded map[string][]fileUser
}

func (c *Control) newFileAuthors(tx *store.Tx) *fileAuthors {
	return &fileAuthors{Control: c, before: tx.Before(), after: &tx.View}
}

// load brings the records of a stack up to date, and returns the users of its files before the transaction.
func (f *fileAuthors) load(stack string) []fileUser {
	if f.records == nil {
		f.records = map[string]api.FileAuthors{}
		f.loaded = map[string][]fileUser{}
		if cluster := f.after.Cluster(); cluster != nil {
			maps.Copy(f.records, cluster.FileAuthors)
		}
	}
	if users, isLoaded := f.loaded[stack]; isLoaded {
		return users
	}
	users, recorded := fileUsers(f.before, stack), f.namesOf(stack)
	f.loaded[stack] = users
	for _, u := range users {
		for _, m := range u.writable() {
			if !slices.Contains(recorded, m.Name) {
				f.add(users, m, f.pastAuthors(u.Service)...)
			}
		}
	}
	for _, name := range recorded {
		r := f.records[name]
		if !orchestrator.BarrierApplies(f.before, r.Barrier) {
			r.Barrier = api.FileBarrier{}
		}
		isExposed := func(u fileUser) bool { return u.reads(name) && slices.Contains(r.Services, u.ID) }
		if !f.mayBeWritten(name) && !slices.ContainsFunc(users, isExposed) {
			r.Former = f.union(r.Former, r.Current)
			r.Current, r.Services = nil, nil
		}
		f.records[name] = r
		if len(recorded) > maxFileRecords && len(r.Current) == 0 && len(reachedBy(users, name)) == 0 {
			delete(f.records, name)
		}
	}
	return users
}

func (f *fileAuthors) namesOf(stack string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(f.records)), func(name string) bool { return f.records[name].Stack != stack })
}

// mayBeWritten reports whether some node has, or may have, written files of a path.
func (f *fileAuthors) mayBeWritten(name string) bool {
	_, isStored := f.after.Volumes.One(store.ByName, name)
	_, isReported := f.after.Nodes.One(store.ByVolume, f.records[name].Folder)
	return isStored || isReported || f.after.HasUnversionedNode()
}

// pastAuthors returns the limited callers who are known to have chosen the code of a service.
func (f *fileAuthors) pastAuthors(s *api.Service) []api.ImageAuthor {
	authors := f.specAuthors(s)
	for r := range f.before.Revisions.By(store.ByService, s.ID) {
		if r.ImageAuthor != nil && !r.ImageAuthor.IsAdmin() {
			authors = append(authors, *r.ImageAuthor)
		} else if r.Scope != nil && len(authors) == 0 {
			authors = append(authors, *UnprivilegedImageAuthor(r.Scope.Stack))
		}
	}
	return authors
}

// specAuthors returns the requester of a service's spec, unless that is an administrator.
func (f *fileAuthors) specAuthors(s *api.Service) []api.ImageAuthor {
	if s.Requester == nil {
		return nil
	}
	by, err := f.AsRequester(s)
	switch {
	case err == nil && !by.rights.Everything():
		return []api.ImageAuthor{*by.AsImageAuthor()}
	case err != nil && s.Scope() != nil:
		return []api.ImageAuthor{*UnprivilegedImageAuthor(s.Scope().Stack)}
	}
	return nil
}

// add records that authors can write to a path, and through its readers to further paths.
func (f *fileAuthors) add(users []fileUser, written api.VolumeMount, authors ...api.ImageAuthor) {
	if len(authors) == 0 {
		return
	}
	mounts := []api.VolumeMount{written}
	for _, u := range reachedBy(users, written.Name) {
		mounts = append(mounts, u.writable()...)
	}
	for _, m := range mounts {
		r := f.records[m.Name]
		r.Stack = m.Labels[api.StackLabel]
		r.Folder = m.Folder
		r.Current = f.union(r.Current, authors)
		r.Services = nil
		for _, u := range users {
			if u.reads(m.Name) && !slices.Contains(r.Services, u.ID) {
				r.Services = append(r.Services, u.ID)
			}
		}
		f.records[m.Name] = r
	}
}

// union joins two lists of authors. Removed tokens with the same roles become one author, so the list stays short.
func (f *fileAuthors) union(earlier, later []api.ImageAuthor) (all []api.ImageAuthor) {
	for _, author := range slices.Concat(earlier, later) {
		if _, exists := f.after.Tokens.Get(author.ID); !exists {
			author.ID = ""
		}
		isSame := func(o api.ImageAuthor) bool {
			return o.ID == author.ID && (o.ID != "" || specs.Same(o.Roles, author.Roles))
		}
		if i := slices.IndexFunc(all, isSame); i >= 0 {
			all[i] = author
		} else {
			all = append(all, author)
		}
	}
	return all
}

// save adds the records to the transaction. In a cluster with tokens it also writes unchanged records: of two changes
// that are allowed one by one, but not together, the second is then checked again.
func (f *fileAuthors) save(tx *store.Tx) error {
	if f.records == nil || tx.Cluster() == nil || len(f.records)+len(tx.Cluster().FileAuthors) == 0 && !f.HasTokens() {
		return nil
	}
	cluster := tx.Cluster().CloneForSystemUpdate()
	cluster.FileAuthors = nil
	if len(f.records) > 0 {
		cluster.FileAuthors = f.records
	}
	return tx.Put(cluster)
}

// forgetPreview drops the records of a preview environment. A later preview of the same name has other files.
func (f *fileAuthors) forgetPreview(p *api.StackPreview) {
	f.load(p.Stack)
	for _, name := range f.namesOf(p.Stack) {
		if !f.mayBeWritten(name) {
			delete(f.records, name)
		}
	}
}
