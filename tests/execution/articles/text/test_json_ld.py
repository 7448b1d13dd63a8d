"""What structured data needs, which of its claims the text lacks, and how it reads."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from execution.articles.text.json_ld.claims import claim_warnings
from execution.articles.text.json_ld.documents import documents_in
from execution.articles.text.json_ld.essentials import problems_of, rich_result_notes
from execution.articles.text.json_ld.figures import figures_in, rating_warnings
from execution.articles.text.json_ld.words import in_words
from tests.support.wordpress.structured_data import RATED, document, faq, node, script

KEEPS = faq("How long does plum jam keep?", "<p>Sealed jars keep for 6 months in a cool cupboard.</p>")


def graph(*nodes):
    return {"@context": "https://schema.org", "@graph": list(nodes)}


def priced(price):
    return document("Product", name="Pan", offers=node("Offer", price=price, priceCurrency="EUR"))


def reviewed(rating):
    return document("Review", reviewRating=node("Rating", ratingValue=rating, bestRating=5, worstRating=1))


@pytest.mark.parametrize(
    ("data", "text"),
    [
        (document("BlogPosting", headline="Other", wordCount=812, author=node("Person", name="Ann")), "Jam."),
        (RATED, "Rated <b>4.9</b> by 9,312 cooks."),
        (RATED, "4,9 Sterne aus 9.312 Bewertungen"),
        (RATED, "4,9 sur 9&nbsp;312 avis"),
        (priced("1299.50"), "Für 1.299,50 €."),
        (priced("25.00"), "<table><tr><td>€25</td><td>300 g</td></tr></table>"),
        (priced(0), "It is free."),
        (faq("Which one is best?", "Copper is one of the best."), "Which is best? Copper."),
        (faq("How long?", "Boil the jars for 10 min."), "How long? Boil the jars for 10 minutes."),
        (faq("How many?", "2 eggs"), "How many? 2 large fresh eggs"),
        (faq("How many?", "It serves 4. Enjoy."), "How many? It serves 4 people."),
        (reviewed(4), "We give it four stars."),
        (reviewed("4"), "★★★★☆"),
        (KEEPS, "<h2>How long will plum jam last?</h2><p>In a cool cupboard, a sealed jar keeps six months.</p>"),
        (faq("果酱能保存多久", "密封后可以保存6个月。"), "<h2>果酱能保存多久</h2>果酱密封后可以保存 6 个月。"),
        (faq("How much?", "Halve 1 1/2 kg plums."), "How much? Halving 1½kg of plums"),
    ],
)
def test_what_the_text_says_in_any_spelling_is_no_risk(data, text):
    assert claim_warnings(text + script(data), "The pan") == ()


@pytest.mark.parametrize(
    ("data", "text", "claim"),
    [
        (RATED, "Rated 4.9 by 19,312 cooks.", "9312"),
        (RATED, '<!-- 4.9 9312 --><a href="/4.9/9312">Pan</a>', "4.9"),
        ([graph(node("Article", about=RATED))], "Good.", "9312"),
        (document("Thing", **{"schema:ratingValue": {"@value": "4.2"}}), "Good.", "4.2"),
        (reviewed(5), "Start by boiling it for 5 minutes.", "rating"),
        (priced(25), "It is 25 cm wide.", "price"),
        (priced(19.99), "It costs €29.99.", "19.99"),
        (priced(0), "It costs €29.", "price"),
        (KEEPS, "Plum jam is sweet.", "question"),
        (KEEPS, f"Take 6 plums. {'Stir well. ' * 30}Sealed jars keep for 12 months in a cool cupboard.", "answer"),
        (document("Product", review=node("Review", reviewBody="Changed my life")), "Good.", "review"),
    ],
)
def test_what_only_the_structured_data_says_is_named(data, text, claim):
    (warning,) = claim_warnings(text + script(data), "The pan")
    assert claim in warning


@pytest.mark.parametrize(
    ("title", "text"),
    [
        ("Jam real6ed64443", "It keeps for 2 weeks."),
        ("6 ways to keep jam", "It keeps for 2 weeks."),
        ("Jam", "It keeps for 6 weeks."),
        ("Jam", "It keeps for 2 months. Makes 6 jars."),
    ],
)
def test_the_same_number_of_something_else_does_not_support_an_answer(title, text):
    data = faq("How long does jam keep?", "It keeps for 6 months.")
    (warning,) = claim_warnings(f"How long does jam keep? {text}{script(data)}", title)
    assert "6 months" in warning


@pytest.mark.parametrize(
    ("data", "named"),
    [
        (document(["WebPage", "https://schema.org/FAQPage"], mainEntity=[]), "mainEntity"),
        (document("FAQPage", mainEntity=["Why?"]), "acceptedAnswer"),
        (faq(" ", "Because."), "name"),
        (faq("Why?", ""), "text"),
        ([KEEPS, faq("Why?", "Because.")], "only one"),
        (graph(node("Article"), node("Event", name="Fair")), "startDate, location"),
        (document("Product", name="Pan", aggregateRating=node("AggregateRating", ratingValue=4)), "ratingCount"),
        (priced(None), "price"),
        (document("MusicEvent", name="Gig", startDate="2027-05-03", location=node("Place", name="Hall")), "address"),
        (document("Event", name="Fair", startDate="2027-05-03", location="Hall"), "address"),
        (document("SoftwareApplication", name="Timer"), "offers"),
        (document("WebApplication", name="Timer", offers=node("Offer", priceCurrency="EUR")), "price"),
        (graph(), "@type"),
    ],
)
def test_a_missing_essential_is_named(data, named):
    assert named in " ".join(problems_of([data], ""))


def test_references_mentions_and_unknown_types_pass():
    question = {"@id": "#q", **KEEPS["mainEntity"][0]}
    article = node("Article", about=node("Event", name="Fair", location="Hall"))
    data = graph(node("FAQPage", mainEntity={"@id": "#q"}), question, article, node("Comet"), priced(0))
    assert problems_of([data], "") == []


def test_an_seo_plugins_block_counts_as_an_faq_page():
    assert "only one" in problems_of([KEEPS], "<!-- wp:yoast/faq-block {} -->")[0]


def test_a_recipe_without_a_picture_gets_only_a_note():
    recipe = [document("Recipe", name="Jam")]
    assert (problems_of(recipe, ""), "image" in rich_result_notes(recipe)[0]) == ([], True)


def test_an_app_without_a_rating_and_an_faq_get_only_a_note():
    for data, named in ((document("SoftwareApplication", name="Timer", offers={"price": 0}), "review"), (KEEPS, "FAQ")):
        (note,) = rich_result_notes([data])
        assert (problems_of([data], ""), named in note) == ([], True)


def test_ingredients_and_steps_are_not_compared():
    steps = [node("HowToStep", text="Use a 9x13 pan."), "Bake for 20 minutes."]
    recipe = document("Recipe", name="Pie", recipeIngredient=["2 tsp salt"], recipeInstructions=steps)
    assert claim_warnings(f"Two teaspoons of salt, in a 9×13 pan.{script(recipe)}", "Pie") == ()


def test_ratings_and_prices_are_listed_at_any_depth_and_under_any_type():
    offer = node("Offer", priceCurrency="EUR", priceSpecification={"minPrice": 5, "priceType": "ListPrice"})
    review = node("Review", name="Superb", reviewRating={"s:ratingValue": {"@value": "9"}, "bestRating": 10})
    data = graph(
        node("ItemList", itemListElement=[{"item": node("Comet", name="Halley", review=review, offers=[offer])}]),
        node("SoftwareApplication", operatingSystem="Linux", contentRating="PG-13", starRating="★★★"),
        node("JobPosting", baseSalary=node("MonetaryAmount", currency="USD", value={"value": 40})),
        {"@context": {"stars": "schema:ratingValue"}, "stars": 4},
    )
    assert [(each.caption, each.value) for each in figures_in([data])] == [
        ("Rating of Halley", "9 out of 10"),
        ("Min price of Halley", "5 EUR"),
        ("Rating of Software application", "★★★"),
        ("Base salary of Job posting", "40 USD"),
        ("Rating", "4 out of 5"),
    ]


def rated(value, name="Pan", **more):
    return script(document("Product", name=name, aggregateRating={"ratingValue": value, **more}))


@pytest.mark.parametrize(
    ("before", "after", "verb"),
    [
        ("", "Rated 3.5 out of 5." + rated(5), "adds"),
        (rated(3.5), rated(5), "raises"),
        (rated("4,2"), rated("4,5"), "raises"),
        (rated(4.125), rated(4.5), "raises"),
        (rated(4, bestRating=10), rated(4), "raises"),
        (rated(4, reviewCount=3), rated(4, reviewCount=300), "raises"),
        (rated("4/10"), rated("4/5"), "raises"),
        (rated(5), rated(5) + rated(4, name="Pot"), "adds"),
        (rated(5) + rated(3, name="Pot"), rated(3) + rated(5, name="Pot"), "raises"),
        (rated(5), rated(3.5), ""),
        (rated(5), rated("5.0"), ""),
        (rated(5) + rated(3, name="Pot"), "New text." + rated(3, name="Pot") + rated(5), ""),
    ],
)
def test_only_a_new_or_higher_rating_is_a_risk(before, after, verb):
    assert [warning.split()[3] for warning in rating_warnings(after, before)] == verb.split()


def test_a_broken_script_is_reported_and_shown():
    documents = documents_in(f"<!-- {script(RATED)} --><SCRIPT id=a type='Application/LD+JSON'>{{broken</SCRIPT>")
    assert "valid JSON" in problems_of(documents, "")[0]
    assert [line.text for line in in_words(documents)] == ["{broken"]


KEYS = st.sampled_from(["@graph", "@id", "@context", "@value", "name", "text", "price", "ratingValue", "mainEntity"])
VALUES = st.recursive(
    st.sampled_from([None, True, 0, 4.5, "", "canary"]),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(KEYS, inner, max_size=3),
)


@given(VALUES)
@settings(max_examples=60, deadline=None)
def test_values_of_any_shape_are_checked_and_shown(value):
    data = document("FAQPage", mainEntity=value)
    problems_of([data], "")
    claim_warnings(script(data), "")
    rating_warnings(script(data), script(RATED))
    assert str(in_words([data])).count("canary") == str(data).count("canary")
