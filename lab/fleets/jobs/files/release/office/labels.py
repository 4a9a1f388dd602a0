from office.api import call, handling


def buy_label(event):
    with handling(event) as order:
        label = call("carrier", f"/labels/{event}", {"value": order["total"]})
        call("warehouse", f"/documents/{event}", label)
