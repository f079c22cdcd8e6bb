#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A collection waits for the readers of its repository, and neither starves the other."""
import socket

from supervisor import MIB, Case, Operation, harness, noise, wait_for


class Readers(Case):
    def setUp(self) -> None:
        super().setUp()
        disk, self.points = self.disk(), []
        for i in range(2):
            disk.write(0, noise(i, MIB))
            self.points.append(self.repository.backup({"vda": disk}).point)
        self.readers = 0

    def begin_reader(self, point: str) -> Operation:
        self.readers += 1
        with socket.socket(socket.AF_UNIX) as listener:
            listener.bind("%s/export-%d" % (self.scratch, self.readers))
            listener.listen()
            export = Operation(self.repository, "export", listener=listener, point=point, cache="reader")
            self.addCleanup(export.process.kill)
            wait_for(lambda: export.is_done() or export.seen["ready"], "the export starts")
        if export.seen["ready"]:
            return export
        export.wait("retry")  # a collection has rewritten the index meanwhile
        return self.begin_reader(point)

    @staticmethod
    def end_reader(export: Operation) -> None:
        export.socket.shutdown(socket.SHUT_WR)
        export.wait("retry")

    def test_a_collection_waits_for_a_reader_and_delays_no_other(self) -> None:
        r = self.repository
        reader = self.begin_reader(self.points[0])
        collection = Operation(r, "collect", last=1, patience_sec=600)
        wait_for(lambda: len(collection.seen["progress"]) > 2 or collection.is_done(), "the collection waits")
        r.assert_restores(r.points()[0], cache="other")
        self.assertFalse(collection.is_done())
        self.end_reader(reader)
        self.assertEqual(collection.wait("ok").forgotten, 1)

    def test_readers_that_always_overlap_do_not_starve_a_collection(self) -> None:
        reader = self.begin_reader(self.points[1])
        collection = Operation(self.repository, "collect", last=1, patience_sec=4)

        def relieve() -> bool:
            nonlocal collection, reader
            previous, reader = reader, self.begin_reader(self.points[1])
            self.end_reader(previous)
            if not collection.is_done():
                return False
            if collection.wait("ok", "locked").outcome == "locked":  # load has made one reader a long one
                collection = Operation(self.repository, "collect", last=1, patience_sec=4)
                return False
            return True

        wait_for(relieve, "the collection succeeds")
        self.end_reader(reader)
        self.assertEqual([p.id for p in self.repository.points()], self.points[1:])


if __name__ == "__main__":
    harness.main()
