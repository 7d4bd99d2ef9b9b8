package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/backuprules"
	"github.com/shoal-cluster/shoal/cluster/lib/moments"
)

// This file chooses the data that a user means. A target can have a volume in three forms: in the volume's own backups, in
// the cluster's full backups, and in the moments of a continuous backup.

// Wanted says which data to read. With the zero value, it is the newest data.
type Wanted struct {
	// ID names a snapshot, a moment or a full backup, or is the MomentLabel of a snapshot.
	ID string
	// At asks for the last data up to a time. It applies only without an ID.
	At time.Time
}

func (w Wanted) isByID() bool { return w.ID != "" && w.ID != Latest }

// Choice is the data for a Wanted.
type Choice struct {
	// Repository has the data under ID.
	Repository *Repository
	ID         string
	// Shown describes the data to users. It has the wanted ID, or else that of the moment or the full backup with the data.
	Shown Snapshot
	// Listing is that of Repository.
	Listing Listing
}

// Named returns the snapshot that was read for a choice, with the ID and the time by which users know it.
func (c Choice) Named(read Snapshot) Snapshot {
	if c.Shown.ID != c.ID {
		read.ID, read.Time = c.Shown.ID, c.Shown.Time
	}
	return read
}

// listed is a repository of the volume, with its snapshots.
type listed struct {
	*Repository
	list Listing
}

func (p *listed) choice(s Snapshot) Choice {
	found := Choice{Repository: p.Repository, ID: s.ID, Shown: s, Listing: p.list}
	found.Shown.ID = p.list.shownID(s.ID)
	return found
}

// chooser has the repositories of a volume at one target.
type chooser struct {
	Wanted
	volume string
	// all begins with the repository that was opened. cluster is the one among the full backups, or nil.
	all     []*listed
	cluster *listed
	index   *moments.Index
}

// Choose finds the wanted data. A time in a gap, or a moment that is missing or damaged, is an error, and never leads to
// other data. An unknown ID is reported by the methods that read it.
func (r *Repository) Choose(ctx context.Context, w Wanted) (Choice, error) {
	list, err := r.List(ctx)
	if err != nil && !w.isByID() {
		return Choice{}, fmt.Errorf("find the latest backup, or name one with --backup: %w", err)
	}
	opened := &listed{r, list}
	if err != nil { // A failure to read another snapshot must not keep a user from this one.
		return opened.choice(Snapshot{ID: w.ID}), nil
	}
	return opened.choose(ctx, w)
}

func (p *listed) choose(ctx context.Context, w Wanted) (Choice, error) {
	c := &chooser{Wanted: w, volume: p.options.Volume, all: []*listed{p}}
	if found, isFound := c.findSnapshot(w.ID); isFound {
		return found, nil
	}
	if err := c.openCluster(ctx); err != nil {
		return Choice{}, err
	}
	if w.isByID() {
		return c.byID(ctx)
	}
	return c.byTime(ctx)
}

// DescribeWith returns the snapshots of the repository, followed by the wanted data if that is none of them. For a time, it
// returns only the wanted data.
func (r *Repository) DescribeWith(ctx context.Context, w Wanted) ([]api.VolumeSnapshot, error) {
	list, err := r.List(ctx)
	if err != nil {
		return nil, err
	}
	all := list.DescribeAll()
	chosen, err := (&listed{r, list}).choose(ctx, w)
	damaged, isDamaged := errors.AsType[damagedMoment](err)
	switch {
	case !w.isByID() && !w.At.IsZero():
		all = nil
	case isDamaged: // The other backups can be listed, but none of them may pass for the latest one.
		return append(all, api.VolumeSnapshot{ID: damaged.id}), nil
	case errors.Is(err, ErrNoSnapshot), errors.Is(err, errSeveralHistories):
		for i := range all {
			all[i].OtherHistory = all[i].OtherHistory || errors.Is(err, errSeveralHistories)
		}
		return all, nil
	}
	if err != nil {
		return nil, err
	}
	isListed := slices.ContainsFunc(all, func(s api.VolumeSnapshot) bool { return s.ID == chosen.Shown.ID })
	if !isListed && (chosen.Shown.Damaged || !chosen.Shown.Time.IsZero()) {
		described := chosen.Listing.Describe(chosen.Shown)
		described.History = chosen.Listing.histories.describe(chosen.Shown).History.Name()
		all = append(all, described)
	}
	return all, nil
}

// openCluster opens the volume's repository among the full backups, and the moments. It opens nothing for a reader that has
// got its key from the leader, because the leader has made the choice.
func (c *chooser) openCluster(ctx context.Context) (err error) {
	opened := c.all[0]
	switch {
	case opened.catalog != nil:
		c.cluster = opened
	case opened.options.RandomKey:
		return nil
	default:
		if err := c.openBesideOwn(ctx, opened.Repository); err != nil || c.cluster == nil {
			return err
		}
	}
	if c.index, err = moments.Open(ctx, c.cluster.catalog); err != nil {
		return fmt.Errorf("read the moments, or name a backup with --backup: %w", err)
	}
	return nil
}

func (c *chooser) openBesideOwn(ctx context.Context, own *Repository) error {
	store := own.store.store
	isContinuous, err := hasMoments(ctx, store)
	if errors.Is(err, fs.ErrPermission) {
		return nil // The credentials are only for the volume's own backups.
	}
	if err != nil {
		return fmt.Errorf("look for moments, or name a backup with --backup: %w", err)
	}
	if !isContinuous && !c.isByID() && c.At.IsZero() {
		return nil
	}
	r, err := openInCluster(ctx, store, own.options)
	switch {
	case errors.Is(err, ErrPassphrase) && isContinuous && !c.isByID() && !c.At.IsZero():
		return fmt.Errorf("the continuous backup at this target has another passphrase than the own backups of %s: "+
			"use that passphrase, or name one of the volume's own backups with --backup", c.volume)
	case errors.Is(err, ErrPassphrase), errors.Is(err, ErrNoRepository):
		return nil
	case err != nil:
		return err
	}
	list, err := r.List(ctx)
	c.cluster = &listed{r, list}
	c.all = append(c.all, c.cluster)
	return err
}

func (c *chooser) findSnapshot(id string) (_ Choice, isFound bool) {
	for _, p := range c.all {
		for _, s := range p.list.Snapshots {
			found := p.choice(s)
			switch id {
			case "":
			case s.ID:
				found.Shown.ID = id // The caller looks for this ID in the list.
				return found, true
			case found.Shown.ID, s.Labels[MomentLabel]:
				return found, true
			}
		}
	}
	return Choice{}, false
}

func (c *chooser) byID(ctx context.Context) (Choice, error) {
	found, isFound := c.findSnapshot(c.ID)
	unknown := c.all[0].choice(Snapshot{ID: c.ID})
	switch {
	case isFound:
		return found, nil
	case c.cluster == nil:
		return unknown, nil
	case c.index.Has(c.ID):
		return c.byMomentID(ctx)
	}
	full, err := c.cluster.catalog.readRecord(ctx, c.ID)
	if errors.Is(err, ErrNoSnapshot) {
		return unknown, nil
	}
	if err != nil {
		return Choice{}, err
	}
	data, err := findSavedData([]byte(full.Labels[ContentsLabel]), c.volume)
	if err != nil {
		return Choice{}, fmt.Errorf("read the description of backup %s: %w", c.ID, err)
	}
	if found, isFound = c.findSnapshot(data.Snapshot); !isFound {
		return Choice{}, fmt.Errorf("backup %s does not have volume %s: choose another backup with --at", c.ID, c.volume)
	}
	found.Shown.ID = c.ID
	return found, nil
}

func (c *chooser) byMomentID(ctx context.Context) (Choice, error) {
	m, err := c.cluster.catalog.ReadMoment(ctx, c.ID)
	if err != nil {
		return Choice{}, fmt.Errorf("%w: choose an earlier time with --at, or a backup with --backup", err)
	}
	found, data, err := c.inMoment(m)
	if err == nil && !data.IsEarlier {
		return found, nil
	}
	c.cluster.list.chosen = m.History
	if last, _ := c.cluster.lastUpTo(m.At); last.Time.After(data.At) && !last.Time.After(m.At) && data.IsEarlier {
		found = c.cluster.choice(last)
		found.Shown.ID = c.ID
		return found, nil
	}
	return found, err
}

var errSeveralHistories = errors.New("choose a backup with --backup")

// chooseHistory lets the moments count in the choice of the history, because a volume may have no other backup yet.
func (c *chooser) chooseHistory() error {
	if c.cluster != nil && len(c.index.Newest) > 0 {
		list := &c.cluster.list
		var all []backuprules.Backup
		for _, s := range list.Snapshots {
			if !s.Damaged {
				all = append(all, list.histories.describe(s))
			}
		}
		for _, m := range c.index.Newest {
			all = append(all, m.ForRules())
		}
		slices.SortStableFunc(all, func(a, b backuprules.Backup) int { return a.At.Compare(b.At) })
		list.chosen, list.Ambiguity = backuprules.Choose(all, list.histories.own)
	}
	for _, p := range c.all {
		if p.list.needsChoice() {
			return fmt.Errorf("%w; %w", p.list.Ambiguity, errSeveralHistories)
		}
	}
	return nil
}

// lastUpTo returns the last readable snapshot of the chosen history up to a time, and a damaged snapshot that may be a better
// answer. Each may be the zero value.
func (p *listed) lastUpTo(at time.Time) (last, damaged Snapshot) {
	for _, s := range slices.Backward(p.list.Snapshots) {
		switch {
		case !p.list.isChosen(s):
		case s.Damaged && damaged.ID == "":
			damaged = s
		case s.Damaged:
		case p.list.histories.describe(s).IsUpTo(at):
			return s, damaged
		default:
			damaged = Snapshot{}
		}
	}
	return last, damaged
}

func (c *chooser) byTime(ctx context.Context) (Choice, error) {
	if err := c.chooseHistory(); err != nil {
		return Choice{}, err
	}
	var scheduled, damaged Choice
	for _, p := range c.all {
		last, unreadable := p.lastUpTo(c.At)
		if last.ID != "" && (scheduled.ID == "" || last.Time.After(scheduled.Shown.Time)) {
			scheduled = p.choice(last)
		}
		if unreadable.ID != "" {
			damaged = p.choice(unreadable)
		}
	}
	m, isFound, err := c.findMoment(ctx, scheduled.Shown)
	if err != nil {
		return Choice{}, err
	}
	if isFound {
		found, data, err := c.inMoment(m)
		dataAt := m.At
		if data.IsEarlier || err != nil {
			dataAt = data.At
		}
		isLater := !c.At.IsZero() && scheduled.Shown.Time.After(c.At)
		hasNewer := scheduled.Shown.Time.After(dataAt) && (!isLater || err != nil)
		if !hasNewer || err != nil && !errors.Is(err, ErrNoSnapshot) {
			return found, err
		}
	}
	switch {
	case damaged.ID != "" && c.At.IsZero():
		return damaged, nil // Reading it fails.
	case damaged.ID != "":
		return Choice{}, fmt.Errorf("%w: %s may be the last backup up to that time; choose another one with --backup", ErrDamaged, damaged.Shown.ID)
	case scheduled.ID != "":
		return scheduled, nil
	case c.At.IsZero():
		return Choice{}, fmt.Errorf("%w: no backup of %s has finished yet", ErrNoSnapshot, c.volume)
	}
	return Choice{}, fmt.Errorf("%w: %s has none up to %s; choose a later time with --at", ErrNoSnapshot, c.volume, c.At.UTC().Format(moments.TimeFormat))
}

// damagedMoment is the error for a moment that is wanted, and cannot be read.
type damagedMoment struct {
	id string
	error
}

func (e damagedMoment) Unwrap() error { return e.error }

// findMoment returns the moment that stands for the wanted time. scheduled is the last other backup up to that time.
func (c *chooser) findMoment(ctx context.Context, scheduled Snapshot) (_ moments.Moment, isFound bool, _ error) {
	if c.cluster == nil {
		return moments.Moment{}, false, nil
	}
	affects := func(g api.TimelineGap) bool { return g.AffectsVolume(c.volume) }
	m, isFound, err := c.index.Find(ctx, moments.Query{History: c.cluster.list.chosen, At: c.At, Affects: affects})
	if gap, isGap := errors.AsType[*moments.GapError](err); isGap {
		return moments.Moment{}, false, c.checkGap(gap, scheduled)
	}
	if isFound || err != nil && !errors.Is(err, moments.ErrUnreadable) {
		return m, isFound, err
	}
	// Find does not know a history of which no moment is readable.
	for _, id := range c.index.Unreadable {
		at, history, _ := moments.ParseID(id)
		isWanted := (c.At.IsZero() || !at.After(c.At)) && at.After(scheduled.Time)
		if isWanted && err == nil && c.index.NewestOf(history).At.IsZero() {
			err = fmt.Errorf("%w: %s", moments.ErrUnreadable, id)
		}
	}
	if err == nil {
		return m, false, nil
	}
	err = fmt.Errorf("%w: choose another moment with --at, or a backup with --backup", err)
	if len(c.index.Unreadable) > 0 {
		err = damagedMoment{c.index.Unreadable[0], err}
	}
	return m, false, err
}

// checkGap returns an error unless the scheduled backup stands for a time in a gap.
func (c *chooser) checkGap(gap *moments.GapError, scheduled Snapshot) error {
	var offers []moments.Offer
	if _, data, err := c.inMoment(gap.Before); err == nil {
		offers = append(offers, moments.Offer{ID: gap.Before.ID(), Until: data.At, IsMoment: true})
	}
	if scheduled.ID != "" {
		offer := moments.Offer{ID: scheduled.ID, Until: scheduled.Time}
		if offer.StandsFor(c.At) || gap.HasEndedBefore(scheduled.Time) {
			return nil
		}
		offers = append(offers, offer)
	}
	return gap.Refusal(c.At, "--backup", offers...)
}

// inMoment returns the volume as a moment has it. If the moment does not have the volume, it counts as behind with it.
func (c *chooser) inMoment(m moments.Moment) (Choice, savedData, error) {
	volume, isSaved := m.Volumes[c.volume]
	if !isSaved {
		return Choice{}, savedData{IsEarlier: true},
			fmt.Errorf("%w: moment %s does not have volume %s; choose another time with --at", ErrNoSnapshot, m.ID(), c.volume)
	}
	data, err := findSavedData(m.Contents, c.volume)
	if err != nil {
		return Choice{}, data, fmt.Errorf("read the description of moment %s: %w", m.ID(), err)
	}
	var with []string
	for name, other := range m.Volumes {
		if name != c.volume && other.Group == volume.Group {
			with = append(with, name)
		}
	}
	slices.Sort(with)
	savedBy, err := json.Marshal(writer{History: m.History, Every: m.Every})
	found := c.cluster.choice(Snapshot{ID: m.ID(), Time: m.At, Files: int(data.Size.Files), Bytes: data.Size.Bytes})
	found.ID = volume.Snapshot
	if data.IsEarlier {
		found.Shown.Time = data.At
	}
	found.Shown.Labels = map[string]string{
		MomentLabel:   m.ID(),
		WithLabel:     strings.Join(with, " "),
		HostPathLabel: data.HostPath,
		FileLabel:     data.File,
		writerLabel:   string(savedBy),
	}
	return found, data, err
}
