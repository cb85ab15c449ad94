# The pages of the sample site, about an island that does not exist.
menu: # by uid
  1:
    pid: 0
    is_siteroot: 1
    slug: /
    title: Home
    subtitle: Where a light is always on
    abstract: Three lighthouses, one village and no cars, forty minutes from the mainland.
  2:
    slug: /now
    title: Now
    abstract: This page comes from the cache. Only the clock is new for each request.
  3:
    slug: /members
    title: Members
    abstract: Log in as “visitor”. The secrets.json of your environment has the password under “typo3_visitor”.
  5:
    slug: /stories
    title: Stories
    abstract: What to see and do between the first ferry and the last.
  6:
    slug: /postcard
    title: Postcard
    abstract: Your postcard is not sent. It stays in your session, also after a failover.

stories: # title and abstract; the five pictures repeat in turn
  The three lights: Three lighthouses watch the sound. When one goes dark, the other two agree which of them guides the ships.
  The morning ferry: It brings the post, the milk and the news. The crossing takes forty minutes, and the best seats are at the stern.
  Across the dunes: A boardwalk leads from the last house to the open sea. The sand buries a part of it every winter.
  The pine wood: The trees were planted to hold the sand. Today they shelter owls, deer and the only hammock on the island.
  A sky without lamps: The village turns off its lights at eleven. Give your eyes twenty minutes, and the Milky Way appears.
  Up to the lantern: The stairs have 142 steps and one bench. On a clear day you see the mainland from the gallery.
  Learning to sail: The bay is shallow and the wind is steady. Most beginners round the red buoy on their second day.
  The bathing huts: Each hut has its own colour, so that children find their way back. The keys hang in the bakery.
  The highest hill: It rises 38 metres above the sea. There is a summit book all the same.
  A night in a tent: The meadow behind the dyke has room for twelve tents. Bring long pegs.
  The foghorn: It has been silent since ships got radar. Once a year it sounds for a test, and the gulls complain for hours.
  The boatyard: One wooden boat leaves the shed each spring. You can smell the tar from the pier.
  At low tide: The sea retreats for two miles. Walk out with a guide, and be back before the channels fill.
  Blueberry weeks: They ripen in July along the northern path. Pick what you can eat, and leave the rest to the birds.
  When the sea glows: On warm and calm nights, plankton lights up every wave. Trail a hand through the water to see it.
  The logbook: Every watch was written down twice, and the copy went to the next tower. No storm has ever cost a page.
  The summer regatta: Anything with a sail may start. The last boat home gets the largest cake.
  Looking for amber: Go out on the morning after a west wind. Search the dark seaweed for stones that feel too light.
  Around by bicycle: The coastal path is 23 kilometres long. Start against the wind, and it will push you home.
  The longest night: In December the sun sets before four. The village meets on the beach with lanterns and soup.
