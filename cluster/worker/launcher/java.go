package launcher

import (
	"fmt"
	"path/filepath"

	"raftmaster/cluster/internal/script"
	"raftmaster/transport/spark/sparkmsg"
)

const commandJava = "JAVA_HOME in the command's environment"

// predatesJava17 reports whether the release is older than 3.3, which added the JVM options that Java 17 needs
// (SPARK-33772).
func (h *Home) predatesJava17() bool {
	major, minor := sparkmsg.MinorRelease(h.Release)
	return major == 3 && minor < 3
}

func (h *Home) javaAdvice() string {
	version := "17"
	if h.predatesJava17() {
		version = "11"
	}
	return "install Java " + version + ", and set JAVA_HOME or PATH for the worker"
}

// java returns the path of the java program and a description of its source. It uses JAVA_HOME of the command, else of
// the worker, joined literally as in AbstractCommandBuilder.buildJavaCommand. Spark then falls back to the home of the
// worker's JVM; the equivalent here is the java in the worker's PATH, with symbolic links resolved.
func (h *Home) java(vars layeredEnv) (path, source string, err error) {
	if home := vars.command.get("JAVA_HOME"); home != "" {
		return home + "/bin/java", commandJava, nil
	}
	if home := vars.worker.get("JAVA_HOME"); home != "" {
		return home + "/bin/java", "JAVA_HOME in the worker's environment", nil
	}
	found, err := script.LookPath("java", vars.worker.get("PATH"))
	if err != nil {
		return "", "", fmt.Errorf("no Java found: %w, and JAVA_HOME is not set; %s", err, h.javaAdvice())
	}
	return filepath.Join(filepath.Dir(filepath.Dir(found)), "bin", "java"), "PATH in the worker's environment", nil
}

func (h *Home) checkJava(path, source string) error {
	if err := script.CheckExecutable(path); err != nil {
		advice := h.javaAdvice()
		if source == commandJava {
			advice = "correct or remove spark.executorEnv.JAVA_HOME"
		}
		return fmt.Errorf("cannot run Java from %s: %w; %s", source, err, advice)
	}
	return nil
}
