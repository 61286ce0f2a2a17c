import redis

store = redis.Redis("db")


def release():
    return 2 if "valkey_version" in store.info("server") else 1


def add():
    store.rpush("orders", "urgent")
    store.save()


def count():
    return store.llen("orders")
