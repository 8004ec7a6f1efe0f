// Package script finds and runs the short programs that an operator provides, such as spark-env.sh and resource
// discovery scripts, with limits on their time and output. It runs them only on Unix systems.
package script

import "errors"

// ErrTimeout means that a script was killed because it had not ended in time.
var ErrTimeout = errors.New("timed out")
