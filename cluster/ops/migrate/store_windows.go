package migrate

import (
	"errors"
)

// errNoDirectoryStore is the result of using a recovery directory on Windows, where the command can neither keep the
// files private nor give them to the user of Spark's master.
var errNoDirectoryStore = errors.New("not supported on Windows; run the command on the machine of Spark's master")

func checkAccess(string) error { return errNoDirectoryStore }

func giveToDirectoryOwner(string) error { return errNoDirectoryStore }
