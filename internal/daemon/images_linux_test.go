package daemon

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// TestImagesSize checks that a metrics scrape still reports the total image size when the engine is slow or fails.
func TestImagesSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		images := newImagesSize(func(context.Context) (uint64, error) {
			time.Sleep(time.Minute)
			if calls++; calls > 1 {
				return 0, errors.New("the engine is busy")
			}
			return 7, nil
		})
		go func() { _ = images.run(t.Context()) }()
		time.Sleep(time.Hour)
		if calls > 0 {
			t.Error("measured although nobody asked")
		}
		if images.get() != nil {
			t.Error("there is a figure before the first measurement")
		}
		for range 60 {
			time.Sleep(61 * time.Second)
			if size := images.get(); size == nil || *size != 7 {
				t.Fatalf("after %d measurements, the figure is %v", calls, size)
			}
		}
		if calls < 4 || calls > 7 {
			t.Errorf("measured %d times in an hour", calls)
		}
	})
}
