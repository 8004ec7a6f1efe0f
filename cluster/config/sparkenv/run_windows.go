package sparkenv

import (
	"context"
	"fmt"
)

func (s scripts) run(context.Context, []string) (env, warnings []string, err error) {
	return nil, nil, fmt.Errorf("run %s: shell scripts are not supported on Windows", s.name())
}
