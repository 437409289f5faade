"""Lists of voters that the organiser's page and the command must read alike."""

WITH_SUMS = (
    "Name;Shares\nJo;2\nSubtotal;2\nAl;3\n",
    "Name;Shares\nTOTAL;5\nJo;2\nAl;3\n",
    "Name;Shares\nJo;2\nSub-total:;2\nAl;3\n",
    "Nr;Name;Stimmen\n1;Jo;2\nSumme:;;2\n",
    "Name;Haus;Stimmen\nJo;A;2\nZwischensumme;A;2\nAl;B;3\n",
    "Nom;Courriel;Voix\nJo;j@x.ch;2\nSous-total;;2\nAl;a@x.ch;3\n",
)
# Text -> name, mail address and weight of each voter.
WITHOUT_SUMS = {
    "First name;Last name\nWai;Sum\n": [["Wai Sum", "", 1]],
    "Name;Email;Shares\nTotal;board@total.example;4\n": [["Total", "board@total.example", 4]],
    "Name;Shares\nTotal Energies;2\n": [["Total Energies", "", 2]],
}
