package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/audit"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// check returns an error if a transaction lets what a limited caller's code writes to project files reach a task with
// privileges that this caller does not have. The check also applies to administrators.
func (f *fileAuthors) check(tx *store.Tx) (err error) {
	for was, is := range tx.Changed() {
		switch o := cmp.Or(is, was).(type) {
		case *api.Service:
			old, _ := was.(*api.Service)
			next, _ := is.(*api.Service)
			err = f.checkService(old, next)
		case *api.Revision:
			if was == nil && o.OneOff != "" {
				err = f.admitWriter(&api.Service{Meta: api.Meta{ID: o.ServiceID}, Spec: o.Spec}, false)
			}
		case *api.Volume:
			if old, _ := was.(*api.Volume); is != nil && beginsRestore(old, o) {
				err = f.checkRestore(o)
			}
		case *api.StackPreview:
			if is == nil {
				f.forgetPreview(o)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkService checks the change of a service. old is nil for a new service, and s for a removed service.
func (f *fileAuthors) checkService(old, s *api.Service) error {
	isSameCode := old != nil && s != nil && sameTasks(&old.Spec, &s.Spec) && sameImages(f.after, old, s)
	if isSameCode && old.Revision == s.Revision && specs.Same(old.Requester, s.Requester) {
		return nil
	}
	if old != nil && len(api.ProjectFileMounts(&old.Spec)) > 0 {
		f.load(old.Spec.Labels[api.StackLabel]) // The old version may be the only trace of its author.
	}
	if s == nil || isSameCode {
		return nil
	}
	for _, m := range api.VolumeMounts(s.ID, &s.Spec, 1) {
		if _, isReserved := api.CutProjectFilesName(m.Name); isReserved {
			return Invalid("volume %s: this name is reserved for written project files: mount their path in the Compose file", m.Name)
		}
	}
	user, stack := asFileUser(f.after, s), s.Spec.Labels[api.StackLabel]
	if len(user.mounts) == 0 {
		return nil
	}
	before, after := f.load(stack), fileUsers(f.after, stack)
	if old == nil || f.rights == nil || !f.onlyNewData(f.after, old, s) {
		// The old version counts even without tasks, because an automatic rollback can bring it back.
		if err := f.mayWrite(slices.Concat(after, before), user, nil); err != nil {
			return err
		}
	}
	for _, name := range f.namesOf(stack) {
		gained := f.gainedExposures(name, before, after)
		if len(gained) > 0 && !f.setBarrier(name, after, old, s) {
			return untrustedFiles(name, gained[0])
		}
	}
	authors := f.authorsOfCode(old, user)
	for _, m := range user.writable() {
		f.add(after, m, authors...)
	}
	return nil
}

// authorsOfCode returns the limited callers who have a part in the code of a changed service.
func (f *fileAuthors) authorsOfCode(old *api.Service, s fileUser) (authors []api.ImageAuthor) {
	if !f.rights.Everything() {
		authors = append(authors, *f.AsImageAuthor())
	}
	if old == nil || !specs.Same(old.Requester, s.Requester) {
		authors = append(authors, f.specAuthors(s.Service)...) // A rollback brings back the spec of another caller.
	}
	hasNewMounts := old == nil || old.Spec.Labels[api.ProjectFilesLabel] != s.Spec.Labels[api.ProjectFilesLabel]
	if by := s.Requester; hasNewMounts && by != nil && by.ImageAuthor != nil && !by.ImageAuthor.IsAdmin() {
		authors = append(authors, *by.ImageAuthor)
	}
	for _, m := range s.mounts {
		authors = append(authors, f.records[m.Name].Current...)
	}
	return authors
}

// gainedExposures returns the privileges that the authors of a path reach after a change, and did not reach before.
func (f *fileAuthors) gainedExposures(name string, before, after []fileUser) (gained []exposure) {
	r := f.records[name]
	for _, author := range r.Current {
		had := f.exposures(f.before, r.Stack, author, reachedBy(before, name))
		for _, e := range f.exposures(f.after, r.Stack, author, reachedBy(after, name)) {
			if !slices.Contains(had, e) {
				gained = append(gained, e)
			}
		}
	}
	return gained
}

// setBarrier separates the new tasks of a service from its old tasks, and reports whether that is enough: nothing is
// written yet, and no other service uses the path.
func (f *fileAuthors) setBarrier(name string, users []fileUser, old, s *api.Service) bool {
	isOther := func(u fileUser) bool { return u.reads(name) && u.ID != s.ID }
	next, ok := f.after.Revisions.Get(s.Revision)
	_, isRollback := f.before.Revisions.Get(s.Revision)
	if old == nil || !ok || isRollback || f.mayBeWritten(name) || slices.ContainsFunc(users, isOther) {
		return false
	}
	r := f.records[name]
	r.Barrier = api.FileBarrier{ServiceID: s.ID, Revision: next.ID, Number: next.Number}
	f.records[name] = r
	return true
}

func untrustedFiles(name string, e exposure) error {
	return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
		"service %s has %s, and would use the project files %s, which a token or login without this privilege could write to: "+
			"mount the path with :ro in all services to use only the project's own files, "+
			"or check the written files and run \"shoal volume update --trust %[3]s\" as an administrator",
		e.service, e.privilege.Field, name))
}

// mayWrite returns an error if the caller's code in a service would reach other privileges than the allowed ones.
func (f *fileAuthors) mayWrite(users []fileUser, writer fileUser, allowed []exposure) error {
	if f.rights.Everything() {
		return nil
	}
	for _, m := range writer.writable() {
		for _, e := range f.exposures(f.after, m.Labels[api.StackLabel], *f.AsImageAuthor(), reachedBy(users, m.Name)) {
			if !slices.ContainsFunc(allowed, func(o exposure) bool { return o.privilege.String() == e.privilege.String() }) {
				return f.MayNot("run code in service %s, because what it writes to %s reaches service %s, which has %s: "+
					"mount the path with :ro, or have an administrator allow it with --allow %s",
					writer.Spec.Name, m.Labels[api.ProjectPathLabel], e.service, e.privilege.Field, e.privilege)
			}
		}
	}
	return nil
}

// admitWriter checks and records that the caller runs a command with the mounts of a service. If isExec is true, the
// command runs in an existing task, whose own privileges come with the permission to do that.
func (f *fileAuthors) admitWriter(s *api.Service, isExec bool) error {
	writer, stack := asFileUser(f.after, s), s.Spec.Labels[api.StackLabel]
	if f.rights.Everything() || len(writer.writable()) == 0 {
		return nil
	}
	f.load(stack)
	users := fileUsers(f.after, stack)
	var own []exposure
	if isExec {
		own = f.exposures(f.after, stack, *f.AsImageAuthor(), []fileUser{writer})
	}
	for _, m := range writer.writable() {
		f.add(users, m, *f.AsImageAuthor())
	}
	return f.mayWrite(users, writer, own)
}

// AdmitFileWrites must be called before the caller runs a command in a task, or copies files into it.
func (c *Control) AdmitFileWrites(ctx context.Context, t *api.Task) error {
	r, ok := c.View().Revisions.Get(t.Revision)
	if !ok || c.rights.Everything() {
		return nil
	}
	s := &api.Service{Meta: api.Meta{ID: t.ServiceID}, Spec: r.Spec}
	if len(asFileUser(c.View(), s).writable()) == 0 {
		return nil
	}
	return c.Store.Update(ctx, func(tx *store.Tx) error {
		f := c.newFileAuthors(tx)
		if err := f.admitWriter(s, true); err != nil {
			return err
		}
		return f.save(tx)
	})
}

func beginsRestore(old, vol *api.Volume) bool {
	op := vol.Operation
	isNew := op != nil && (old == nil || old.Operation == nil || old.Operation.ID != op.ID)
	return isNew && op.Kind == api.OperationRestore && api.IsProjectFilesName(vol.Name)
}

// checkRestore checks a restore from a backup or from the trash, which can bring back what any past author wrote.
func (f *fileAuthors) checkRestore(vol *api.Volume) error {
	stack := stackOfFiles(vol.Name)
	users := f.load(stack)
	r := f.records[vol.Name]
	for _, name := range slices.Sorted(maps.Keys(f.records)) {
		if name == vol.Name || name == vol.Operation.Source || strings.Contains(vol.Operation.Undelete, name) {
			authors := slices.Concat(f.records[name].Former, f.records[name].Current)
			for _, author := range authors {
				if found := f.exposures(f.after, stack, author, reachedBy(users, vol.Name)); len(found) > 0 {
					return untrustedFiles(name, found[0])
				}
			}
			r.Current = f.union(r.Current, authors)
		}
	}
	if len(r.Current) > 0 {
		r.Stack = stack
		r.Barrier = api.FileBarrier{}
		f.records[vol.Name] = r
	}
	return nil
}

// TrustFiles forgets who could write to the named project files so far.
func (c *Control) TrustFiles(ctx context.Context, name string) error {
	if err := c.MayEverything(); err != nil {
		return err
	}
	if !api.IsProjectFilesName(name) {
		return Invalid("--trust applies only to project files, and volume %s does not hold any", name)
	}
	return c.Store.Update(ctx, func(tx *store.Tx) error {
		f := c.newFileAuthors(tx)
		f.load(stackOfFiles(name))
		r, isRecorded := f.records[name]
		if _, isStored := tx.Volumes.One(store.ByName, name); !isRecorded && !isStored {
			return NotFound(api.KindVolume, name)
		}
		f.records[name] = api.FileAuthors{Stack: stackOfFiles(name), Folder: r.Folder}
		entry := c.caller.Entry("update", string(api.KindVolume), name)
		entry.Stack = stackOfFiles(name)
		entry.Changes = []string{"written files trusted"}
		return errors.Join(audit.Record(tx, []api.AuditEntry{entry}), f.save(tx))
	})
}

// stackOfFiles returns the stack in an api.ProjectFilesName.
func stackOfFiles(name string) string { return name[:max(0, strings.LastIndex(name, "_"))] }
