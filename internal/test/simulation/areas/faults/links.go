package faults

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// links has the faults of the network between the hosts.
type links struct {
	mu           sync.Mutex
	disturbances []*disturbance // the ones that hold now
}

type disturbance struct {
	lossPercent int
	delay       time.Duration
}

func (l *links) actions() []play.Action {
	return []play.Action{
		{Name: "blip", Weight: 8, Draw: drawBlip, Do: isolate},
		{Name: "isolate", Weight: 4, Draw: drawIsolation, Do: isolate},
		{Name: "partition", Weight: 5, Draw: drawPartition, Do: partition},
		{Name: "packet-loss", Weight: 3, Draw: drawPacketLoss, Do: l.losePackets},
	}
}

// drawBlip draws an outage as short as the restart of a switch.
func drawBlip(d *play.Draft) (story.Args, bool) {
	return story.NewArgs("host", drawHost(d), "for", d.Between(300*time.Millisecond, 10*time.Second)), hasLinks(d)
}

func drawIsolation(d *play.Draft) (story.Args, bool) {
	return story.NewArgs("host", drawHost(d), "for", d.Between(10*time.Second, 40*time.Second)), hasLinks(d)
}

// isolate disconnects one host from all others.
func isolate(r *play.Run, args story.Args) {
	if h := r.Pick(args.Get("host")); h != nil {
		defer r.CutOff(h)()
		time.Sleep(args.Duration("for"))
	}
}

func drawPartition(d *play.Draft) (story.Args, bool) {
	args := story.NewArgs("hosts", drawHost(d), "for", drawLength(d))
	switch play.OneOf(d, "two sides", "one link", "one way") {
	case "two sides":
		args = args.With("hosts", args.Get("hosts")+","+d.Host())
	case "one link":
		args = args.With("from", d.Host())
	default:
		args = args.With("only", play.OneOf(d, "in", "out"))
	}
	return args, hasLinks(d)
}

// partition separates "hosts" from the hosts in "from", or by default from all others. With "only", it drops only the
// packets that go "in" to these hosts, or "out" of them.
func partition(r *play.Run, args story.Args) {
	side := pickAll(r, args.Get("hosts"))
	otherSide := r.HostsExcept(side...)
	if args.Has("from") {
		otherSide = pickAll(r, args.Get("from"))
	}
	// Neither side is the faulty one, so the fact concerns both.
	for _, h := range slices.Concat(side, otherSide) {
		defer r.Facts.Begin(play.Fact{Kind: play.Fault, Host: h.Name})()
	}
	r.Tracef("a partition separates %s from %s", namesOf(side), namesOf(otherSide))
	defer r.Tracef("the partition of %s has ended", namesOf(side))
	if args.Get("only") != "in" {
		defer r.CutLinks(side, otherSide)()
	}
	if args.Get("only") != "out" {
		defer r.CutLinks(otherSide, side)()
	}
	time.Sleep(args.Duration("for"))
}

// pickAll returns the hosts that words mean. Commas separate the words.
func pickAll(r *play.Run, words string) (hosts []*world.Host) {
	for word := range strings.SplitSeq(words, ",") {
		if h := r.Pick(word); h != nil {
			hosts = append(hosts, h)
		}
	}
	return hosts
}

func namesOf(hosts []*world.Host) (names []string) {
	for _, h := range hosts {
		names = append(names, h.Name)
	}
	return names
}

func drawPacketLoss(d *play.Draft) (story.Args, bool) {
	delay := play.OneOf(d, 0, 20*time.Millisecond, 100*time.Millisecond, 400*time.Millisecond)
	return story.NewArgs("percent", play.OneOf(d, 1, 5, 15, 30), "delay", delay, "for", drawLength(d)), hasLinks(d)
}

// losePackets makes all links lose a percentage of their packets, and delay the others.
func (l *links) losePackets(r *play.Run, args story.Args) {
	defer r.Facts.Begin(play.Fact{Kind: play.Fault})()
	own := &disturbance{lossPercent: args.Int("percent"), delay: args.Duration("delay")}
	l.mu.Lock()
	l.disturbances = append(l.disturbances, own)
	l.applyWorst(r)
	l.mu.Unlock()
	time.Sleep(args.Duration("for"))
	l.mu.Lock()
	defer l.mu.Unlock()
	l.disturbances = slices.DeleteFunc(l.disturbances, func(d *disturbance) bool { return d == own })
	l.applyWorst(r)
}

// applyWorst gives the network the highest loss and the longest delay of all disturbances.
func (l *links) applyWorst(r *play.Run) {
	var worst disturbance
	for _, d := range l.disturbances {
		worst = disturbance{max(worst.lossPercent, d.lossPercent), max(worst.delay, d.delay)}
	}
	r.Tracef("all links lose %d%% of their packets, and delay the others by up to %s", worst.lossPercent, worst.delay)
	r.Net.Disturb(float64(worst.lossPercent)/100, worst.delay)
}
