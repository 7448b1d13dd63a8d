"""Remit's parser and PHP's `unserialize` accept the same values."""

import random
import shutil
import subprocess

import pytest

from adapters.database.rows.php_serialized import parse_serialized
from tests.support.availability import require_service

pytestmark = pytest.mark.services
SEED = 9
CLASSES = "enum Suit { case Hearts; } class Box { public $a = 'é'; protected $b = [1]; private $c = null; }"
WRITE = r"""
$box = new Box;
$shared = 'x';
$values = [null, true, -12, 0.1, 1e100, -INF, NAN, '', "a\";}\0\xff\n", 'Привет 😀', [], $box, [$box, $box],
    [&$shared, &$shared], Suit::Hearts, new ArrayObject([1]), serialize(['a' => 'b']),
    ['url' => 'http://a.test', 7 => ['deep' => [[1.5, false, null]]], '名' => (object) ['k' => 'v']]];
foreach ($values as $value) echo bin2hex(serialize($value)), "\n";
"""
READ = r"""
while (($line = fgets(STDIN)) !== false) {
    $data = hex2bin(trim($line));
    $value = @unserialize($data, ['allowed_classes' => false]);
    echo (int) ($value !== false || str_starts_with($data, 'b:0;')), "\n";
}
"""


def php(code, lines=()):
    require_service("php", shutil.which("php"))
    return subprocess.check_output(["php", "-r", CLASSES + code], input="".join(lines), text=True).split()


def damaged(value, chance):
    start = chance.randrange(len(value))
    inserted = chance.choice([b"", b"", "é".encode(), *(bytes([each]) for each in b'0129:;"{}sia+-. N')])
    return value[:start] + inserted + value[start + chance.choice([0, 1, 1, 2, 9]) :]


def test_the_parser_agrees_with_php_on_valid_and_damaged_values():
    written = [*map(bytes.fromhex, php(WRITE)), b'C:3:"Own":4:{a;}b}']
    assert [parse_serialized(each).rest for each in written] == [b""] * 19

    # Whether a reference or an enumeration's case exists is a matter of more than the syntax.
    plain = [each for each in written if not any(mark in each for mark in (b"r:", b"R:", b"E:"))]
    chance = random.Random(SEED)
    values = [damaged(chance.choice(plain), chance) for _ in range(20_000)]
    verdicts = php(READ, (f"{each.hex()}\n" for each in values))
    differing = {
        each for each, said in zip(values, verdicts, strict=True) if (parse_serialized(each) is None) == (said == "1")
    }
    assert differing == set(), f"seed {SEED}"
    assert min(verdicts.count("0"), verdicts.count("1")) > 500
