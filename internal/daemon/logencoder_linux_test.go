package daemon

import (
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

func TestLogHasNoSecrets(t *testing.T) {
	login := struct {
		User     string
		Password secret.Value
	}{"ann", secret.New("hunter2")}
	var out strings.Builder
	log := zap.New(zapcore.NewCore(logEncoder(), zapcore.AddSync(&out), zap.InfoLevel))
	log.With(zap.Any("with", &login)).Info("test", zap.Any("any", login), zap.Reflect("reflect", login.Password))
	log.Sugar().Infow("test", "sugar", []any{login})
	if text := out.String(); strings.Contains(text, "hunter2") || strings.Count(text, "User:ann") != 3 {
		t.Error(text)
	}
}
