"""Random tables, and valid requests to them."""

from random_expressions import Expressions, comparison, legacy_conditions, legacy_updates, sort_comparison
from random_values import ATTRIBUTES, KEY_TYPES, attributes, key_value

MAX_SEGMENTS = 3
PROJECTIONS = [
    {"ProjectionType": "ALL"},
    {"ProjectionType": "ALL"},
    {"ProjectionType": "KEYS_ONLY"},
    {"ProjectionType": "INCLUDE", "NonKeyAttributes": ["m", "n", "s"]},
]


def key_schema(names):
    return [{"AttributeName": name, "KeyType": role} for name, role in zip(names, ["HASH", "RANGE"], strict=False)]


class Table:
    def __init__(self, random, name):
        self.random = random
        self.name = name
        self.types = {name: random.choice(KEY_TYPES) for name in ("pk", "sk", "g1", "g2")}
        self.index_types = {name: self.types[name] for name in ("g1", "g2")}
        self.key_names = ["pk", "sk"] if random.random() < 0.75 else ["pk"]
        self.is_provisioned = random.random() < 0.5
        # The names of the key attributes of each index; None is the table.
        self.keys = {None: self.key_names}
        self.projections = {None: PROJECTIONS[0]}

    def throughput(self):
        units = {"ReadCapacityUnits": self.random.randint(1, 9), "WriteCapacityUnits": 5}
        return {"ProvisionedThroughput": units} if self.is_provisioned else {}

    def add_index(self, name):
        is_local = name == "local"
        choices = [["pk", "g2"]] if is_local else [["g1"], ["g1", "g2"], ["g2", "pk"], [self.key_names[-1], "g1"]]
        self.keys[name] = self.random.choice(choices)
        self.projections[name] = self.random.choice(PROJECTIONS)
        index = {"IndexName": name, "KeySchema": key_schema(self.keys[name]), "Projection": self.projections[name]}
        return index if is_local else index | self.throughput()

    def definitions(self):
        names = sorted({name for key in self.keys.values() for name in key})
        return [{"AttributeName": name, "AttributeType": self.types[name]} for name in names]

    def creation(self):
        request = {"TableName": self.name, "KeySchema": key_schema(self.key_names)}
        if count := self.random.randrange(3):
            request["GlobalSecondaryIndexes"] = [self.add_index(f"global{number}") for number in range(count)]
        if "sk" in self.key_names and self.random.random() < 0.5:
            request["LocalSecondaryIndexes"] = [self.add_index("local")]
        request["AttributeDefinitions"] = self.definitions()
        return request | (self.throughput() or {"BillingMode": "PAY_PER_REQUEST"})

    def index_change(self):
        if self.keys.pop("global1", None):
            return {"TableName": self.name, "GlobalSecondaryIndexUpdates": [{"Delete": {"IndexName": "global1"}}]}
        updates = [{"Create": self.add_index("global1")}]
        return {
            "TableName": self.name,
            "GlobalSecondaryIndexUpdates": updates,
            "AttributeDefinitions": self.definitions(),
        }

    def unprojected(self, index, names):
        """Those of the attribute names that an index lacks."""
        projection = self.projections[index]
        if projection["ProjectionType"] == "ALL":
            return set()
        return set(names) - {*self.key_names, *self.keys[index], *projection.get("NonKeyAttributes", [])}

    def scan(self, index):
        return {"TableName": self.name} | ({"IndexName": index} if index else {})

    def key(self):
        choices = {"pk": 3 if "sk" in self.key_names else None, "sk": None}
        return {name: key_value(self.random, self.types[name], choices[name]) for name in self.key_names}

    def item(self, key):
        random = self.random
        indexed = {name: key_value(random, tag, 4) for name, tag in self.index_types.items() if random.random() < 0.8}
        return attributes(random) | indexed | key


class Requests:
    def __init__(self, random, tables, has_transactions):
        self.random = random
        self.tables = tables
        # The tables and keys that the last request names.
        self.targets = []
        self.makers = [
            *4 * [("PutItem", lambda: self.single_write("Put"))],
            *6 * [("UpdateItem", lambda: self.single_write("Update"))],
            ("DeleteItem", lambda: self.single_write("Delete")),
            *2 * [("GetItem", self.get)],
            *4 * [("Query", self.query)],
            *2 * [("Scan", self.scan)],
            ("BatchGetItem", self.batch_get),
            ("BatchWriteItem", self.batch_write),
        ]
        if has_transactions:
            self.makers += [*3 * [("TransactWriteItems", self.transact_write)], ("TransactGetItems", self.transact_get)]

    def next(self):
        operation, make = self.random.choice(self.makers)
        return operation, make() | self.maybe(0.3, "ReturnConsumedCapacity", "TOTAL", "INDEXES", "NONE")

    def chance(self, share):
        return self.random.random() < share

    def maybe(self, share, member, *choices):
        return {member: self.random.choice(choices)} if self.chance(share) else {}

    def choose_targets(self, most):
        self.targets = []
        for table in self.random.choices(self.tables, k=self.random.randint(1, most)):
            if (target := (table, table.key())) not in self.targets:
                self.targets.append(target)
        return self.targets

    def write(self, verb, table, key, is_legacy=False):
        request = {"TableName": table.name} | ({"Item": table.item(key)} if verb == "Put" else {"Key": dict(key)})
        expressions = Expressions(self.random, request)
        if verb == "Update" and is_legacy:
            request["AttributeUpdates"] = legacy_updates(self.random)
        elif verb == "Update":
            request["UpdateExpression"] = expressions.update(table.index_types)
        if verb == "ConditionCheck" or self.chance(0.35):
            if is_legacy:
                request |= legacy_conditions(self.random, "Expected")
            else:
                request["ConditionExpression"] = expressions.condition()
        return request | self.maybe(0.2, "ReturnValuesOnConditionCheckFailure", "ALL_OLD", "NONE")

    def single_write(self, verb):
        request = self.write(verb, *self.choose_targets(1)[0], self.chance(0.25))
        more = ["ALL_NEW", "UPDATED_OLD", "UPDATED_NEW"] if verb == "Update" else []
        request |= self.maybe(0.7, "ReturnValues", "NONE", "ALL_OLD", *more)
        return request | self.maybe(0.1, "ReturnItemCollectionMetrics", "SIZE", "NONE")

    def projected(self, request, is_legacy=False, avoided=()):
        if self.chance(0.5):
            return request
        if is_legacy:
            names = self.random.sample([*ATTRIBUTES, "pk"], 3)
            request["AttributesToGet"] = [name for name in names if name not in avoided] or ["pk"]
        else:
            request["ProjectionExpression"] = Expressions(self.random, request).projection(avoided)
        return request

    def get(self):
        [(table, key)] = self.choose_targets(1)
        request = {"TableName": table.name, "Key": key} | self.maybe(0.5, "ConsistentRead", True, False)
        return self.projected(request, self.chance(0.25))

    def page(self, legacy_filter):
        [(table, _)] = self.choose_targets(1)
        index = self.random.choice([None, *table.keys])
        request = {"TableName": table.name} | self.maybe(0.4, "Limit", 1, 3, 5, 100)
        if index:
            request["IndexName"] = index
        if index in (None, "local"):
            request |= self.maybe(0.3, "ConsistentRead", True)
        if self.chance(0.6):
            if legacy_filter:
                request |= legacy_conditions(self.random, legacy_filter)
            else:
                request["FilterExpression"] = Expressions(self.random, request).condition()
        if self.chance(0.8):
            # A global index refuses to select what it lacks.
            avoided = table.unprojected(index, ATTRIBUTES) if index != "local" and self.chance(0.8) else ()
            return table, self.projected(request, bool(legacy_filter), avoided)
        choices = ["COUNT", "ALL_PROJECTED_ATTRIBUTES"] if index else ["COUNT"]
        if index == "local" or table.projections[index]["ProjectionType"] == "ALL":
            choices.append("ALL_ATTRIBUTES")
        return table, request | self.maybe(1, "Select", *choices)

    def query(self):
        is_legacy = self.chance(0.25)
        table, request = self.page("QueryFilter" if is_legacy else None)
        partition, *sort = table.keys[request.get("IndexName")]
        if not sort and "IndexName" not in request:
            # A single item needs no pages.
            request.pop("Limit", None)
        conditions = {partition: comparison("EQ", key_value(self.random, table.types[partition], 3))}
        if sort and self.chance(0.6):
            conditions[sort[0]] = sort_comparison(self.random, table.types[sort[0]])
        if is_legacy:
            request["KeyConditions"] = conditions
        else:
            parts = [Expressions(self.random, request).key_condition(*pair) for pair in conditions.items()]
            self.random.shuffle(parts)
            request["KeyConditionExpression"] = " AND ".join(parts)
        return request | self.maybe(0.5, "ScanIndexForward", False, False, True)

    def scan(self):
        _, request = self.page("ScanFilter" if self.chance(0.25) else None)
        if self.chance(0.2):
            request |= {"Segment": 0, "TotalSegments": self.random.randint(1, MAX_SEGMENTS)}
        return request

    def batch_get(self):
        tables = {}
        is_legacy = self.chance(0.25)
        for table, key in self.choose_targets(6):
            tables.setdefault(table.name, self.projected({"Keys": []}, is_legacy))["Keys"].append(key)
        return {"RequestItems": tables}

    def batch_write(self):
        tables = {}
        for table, key in self.choose_targets(8):
            write = (
                {"PutRequest": {"Item": table.item(key)}} if self.chance(0.8) else {"DeleteRequest": {"Key": dict(key)}}
            )
            tables.setdefault(table.name, []).append(write)
        return {"RequestItems": tables} | self.maybe(0.1, "ReturnItemCollectionMetrics", "SIZE")

    def transact_get(self):
        gets = [self.projected({"TableName": table.name, "Key": key}) for table, key in self.choose_targets(4)]
        return {"TransactItems": [{"Get": get} for get in gets]}

    def transact_write(self):
        parts = []
        for table, key in self.choose_targets(4):
            verb = self.random.choice(["Put", "Put", "Update", "Update", "Delete", "ConditionCheck"])
            parts.append({verb: self.write(verb, table, key)})
        return {"TransactItems": parts}
