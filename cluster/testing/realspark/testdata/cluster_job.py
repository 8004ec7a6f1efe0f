"""A job for cluster mode: cluster_job.py ACTION DIRECTORY. It needs helper.py from --py-files."""
import os
import sys
import time

import helper
from pyspark import SparkContext


def fail(_):
    raise ValueError("no rows for " + helper.NAME)


action, directory = sys.argv[1:]
if action == "exit":
    sys.exit(7)
if action == "fail twice" and len(os.listdir(directory)) < 2:
    os.mkdir(os.path.join(directory, str(os.getpid())))
    raise KeyError("not yet")

sc = SparkContext()
assert sc.applicationId.startswith("app-"), sc.applicationId
assert sc.getConf().get("spark.example") == "from the job"
assert sc._jsc.hadoopConfiguration().get("fs.s3a.secret.key") == "hidden"
if action == "raise":
    sc.parallelize([0], 1).foreach(fail)
in_task = sc.parallelize([0], 1).map(lambda _: (helper.NAME, os.environ.get("CHOSEN_PYTHON"))).first()
assert in_task == (helper.NAME, "yes"), in_task
assert os.environ.get("CHOSEN_PYTHON") == "yes"
print("done as", sc.appName)
if action == "fail twice":
    # The masters count restarts only while the driver runs.
    while not os.path.exists(os.path.join(directory, "end")):
        time.sleep(0.1)
sc.stop()
