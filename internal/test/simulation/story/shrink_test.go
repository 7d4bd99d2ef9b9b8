package story

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// longStory has the steps create, update and cut among forty steps that do not matter.
func longStory(t *testing.T) Story {
	noise := strings.Repeat("+1.5s noise &\n", 10)
	return mustParse(t, "seed 7\ncluster\n"+noise+"+2s create &\n"+noise+"+2s update &\n"+noise+"+2s cut\n"+noise)
}

func has(story Story, actions ...string) bool {
	for _, action := range actions {
		if !slices.ContainsFunc(story.Steps, func(step Step) bool { return step.Action == action }) {
			return false
		}
	}
	return true
}

func TestShrinkKeepsOnlyWhatTheFailureNeeds(t *testing.T) {
	// The failure needs a cut at least five seconds after the start of an update in the background.
	fails := func(story Story) bool {
		var now, updated time.Duration
		updating := false
		for _, step := range story.Steps {
			now += step.Wait
			if step.Action == "update" && step.Background {
				updating = true
				updated = now
			}
			if step.Action == "cut" {
				return has(story, "create") && updating && now-updated >= 5*time.Second
			}
		}
		return false
	}
	original := longStory(t)
	shrunk, rate := Shrink(t.Context(), original, time.Hour, fails)
	if want := "seed 7\ncluster\n+0s create\n+0s update &\n+10s cut\n"; shrunk.String() != want {
		t.Errorf("got:\n%swant:\n%s", shrunk, want)
	}
	if got := rate.String(); got != "fails in 10 of 10 replays" {
		t.Errorf("the result %s", got)
	}
	if original.String() != longStory(t).String() {
		t.Error("Shrink changed the original story")
	}
}

func TestShrinkKeepsTheFirstStep(t *testing.T) {
	shrunk, _ := Shrink(t.Context(), longStory(t), time.Hour, func(Story) bool { return true })
	if want := "seed 7\ncluster\n"; shrunk.String() != want {
		t.Errorf("got:\n%swant:\n%s", shrunk, want)
	}
}

func TestShrinkReturnsAStoryThatDoesNotFailUnchanged(t *testing.T) {
	shrunk, rate := Shrink(t.Context(), longStory(t), time.Hour, func(Story) bool { return false })
	if shrunk.String() != longStory(t).String() || rate != (Rate{Replays: fullReplays}) {
		t.Errorf("the result %s:\n%s", rate, shrunk)
	}
}

// shrinkFlaky shrinks the long story with 100 fixed random sources, and counts the results that are good.
func shrinkFlaky(t *testing.T, chance func(Story) float64, good func(Story, Rate) bool) int {
	count := 0
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		shrunk, rate := Shrink(t.Context(), longStory(t), time.Hour, func(story Story) bool { return random.Float64() < chance(story) })
		if chance(shrunk) == 0 {
			t.Fatalf("source %d: the result cannot fail:\n%s", seed, shrunk)
		}
		if good(shrunk, rate) {
			count++
		}
	}
	return count
}

func TestShrinkRetriesAFlakyFailure(t *testing.T) {
	chance := func(story Story) float64 {
		if has(story, "create", "cut") {
			return 0.4
		}
		return 0
	}
	minimal := shrinkFlaky(t, chance, func(story Story, rate Rate) bool { return len(story.Steps) == 3 && !rate.always() })
	if minimal < 85 {
		t.Errorf("only %d of 100 results are minimal and reported as flaky", minimal)
	}
}

func TestShrinkPrefersAStoryThatAlwaysFails(t *testing.T) {
	chance := func(story Story) float64 {
		switch {
		case has(story, "create", "update", "cut"):
			return 1
		case has(story, "create", "cut"):
			return 0.5
		}
		return 0
	}
	reliable := shrinkFlaky(t, chance, func(story Story, rate Rate) bool { return len(story.Steps) == 4 && chance(story) == 1 && rate.always() })
	if reliable < 97 {
		t.Errorf("only %d of 100 results are minimal and always fail", reliable)
	}
}

func TestShrinkKeepsToItsBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		shrunk, rate := Shrink(t.Context(), longStory(t), 15*time.Second, func(story Story) bool {
			time.Sleep(time.Second)
			return has(story, "create", "cut")
		})
		if took := time.Since(start); took != 15*time.Second {
			t.Errorf("took %s", took)
		}
		if len(shrunk.Steps) >= len(longStory(t).Steps) || rate != (Rate{Failed: 3, Replays: 3}) {
			t.Errorf("the result %s:\n%s", rate, shrunk)
		}
	})
}

func TestShrinkStopsWhenCanceled(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	replays := 0
	Shrink(ctx, longStory(t), time.Hour, func(Story) bool {
		replays++
		cancel()
		return true
	})
	if replays != 1 {
		t.Errorf("got %d replays, want 1", replays)
	}
}
