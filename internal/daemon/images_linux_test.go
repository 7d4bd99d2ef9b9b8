package daemon

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// TestImagesSize checks that a metrics scrape still reports the total image size when the engine is slow or fails.
func TestImagesSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int32
		images := newImagesSize(func(context.Context) (uint64, error) {
			time.Sleep(time.Minute)
			if calls.Add(1) > 1 {
				return 0, errors.New("the engine is busy")
			}
			return 7, nil
		})
		go func() { _ = images.run(t.Context()) }()
		time.Sleep(time.Hour)
		if calls.Load() > 0 {
			t.Error("measured although nobody asked")
		}
		if images.get() != nil {
			t.Error("there is a figure before the first measurement")
		}
		for range 60 {
			time.Sleep(61 * time.Second)
			if size := images.get(); size == nil || *size != 7 {
				t.Fatalf("after %d measurements, the figure is %v", calls.Load(), size)
			}
		}
		if n := calls.Load(); n < 4 || n > 7 {
			t.Errorf("measured %d times in an hour", n)
		}
	})
}
