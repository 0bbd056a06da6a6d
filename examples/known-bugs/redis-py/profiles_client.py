"""Tests that each user gets their own profile."""

import sys

from squall_client import HttpClient, choice, operation


class Profiles(HttpClient):
    @operation(user=choice(range(4)), read_only=True)
    def view(self, user: int) -> None:
        assert self.get(f"/{user}").json()["user"] == user


Profiles(sys.argv[1]).serve()
