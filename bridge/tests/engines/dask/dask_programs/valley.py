"""A module beside a script."""


def height(place):
    print("trying", place)
    return (place - 7) ** 2, place
