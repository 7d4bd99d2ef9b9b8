package daemon

import (
	"encoding/json"
	"fmt"
	"io"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// logEncoder returns the format of the daemon's log.
func logEncoder() zapcore.Encoder {
	config := zap.NewProductionEncoderConfig()
	config.EncodeTime = zapcore.ISO8601TimeEncoder
	config.EncodeLevel = zapcore.CapitalLevelEncoder
	config.NewReflectedEncoder = func(to io.Writer) zapcore.ReflectedEncoder { return printedValues{to} }
	return zapcore.NewConsoleEncoder(config)
}

// printedValues makes zap.Any and zap.Reflect log values the way fmt prints them. By default zap logs these
// values as JSON, which would expose the content of every secret.Value inside them.
type printedValues struct{ to io.Writer }

func (p printedValues) Encode(value any) error {
	return json.NewEncoder(p.to).Encode(fmt.Sprintf("%+v", value))
}
