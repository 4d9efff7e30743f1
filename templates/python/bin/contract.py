import re

from hp_contract import Ledger, Refusal, Request, serve


def handle(request: Request, ledger: Ledger):
    """Every node calls this for each message. The result is the user's answer."""
    total = ledger.state.get("total", 0)
    if request.text == "get":
        return total

    command, _, amount = request.text.partition(" ")
    # isdecimal(), int() and \d also take the digits of other scripts, which differ between versions of Python.
    if command != "add" or not re.fullmatch("[0-9]{1,4}", amount) or not 1 <= int(amount) <= 1000:
        raise Refusal('send "add <1 to 1000>" or "get"')
    total += int(amount)
    ledger.state.set("total", total)
    print(f"{request.user[:8]} adds {amount}")
    return total


serve(handle)
