import unittest
from pathlib import Path

from hp_testing import Network, Refused

CONTRACT = Path(__file__).parent / "bin/contract.py"


class Counter(unittest.TestCase):
    def test_all_users_add_to_one_counter(self):
        network = Network(CONTRACT)
        self.assertEqual(network.user("alice").request("add 2"), 2)
        self.assertEqual(network.user("bob").request("add 3"), 5)
        self.assertEqual(network.user("alice").read("get"), 5)

    def test_anything_else_is_refused_and_changes_nothing(self):
        network = Network(CONTRACT, state={"total": 7})
        with self.assertRaisesRegex(Refused, "add <1 to 1000>"):
            network.user("alice").request("add many")
        self.assertEqual(network.inspect(lambda ledger: ledger.state.get("total")), 7)
